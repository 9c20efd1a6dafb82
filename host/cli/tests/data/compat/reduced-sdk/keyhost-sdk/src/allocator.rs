//! A bump allocator for instances that last for one call.

use core::alloc::{GlobalAlloc, Layout};
use core::arch::wasm32::{memory_grow, memory_size};
use core::ptr::null_mut;
use core::sync::atomic::{AtomicUsize, Ordering};

const PAGE: usize = 64 << 10;

unsafe extern "C" {
    /// The end of the static data.
    static __heap_base: u8;
}

/// A bump allocator, which can free only its last allocation. It is smaller and faster than
/// the default allocator, and all memory is released when the call ends.
///
/// Do not use this allocator if the component allocates heavily in loops, or if other code grows
/// the linear memory.
///
/// ```ignore
/// #[cfg(target_arch = "wasm32")]
/// #[global_allocator]
/// static ALLOCATOR: keyhost_guest::CallAllocator = keyhost_guest::CallAllocator::new();
/// ```
#[derive(Default)]
pub struct CallAllocator {
    /// The first free address, or 0 for the base of the heap.
    top: AtomicUsize,
}

impl CallAllocator {
    /// Creates an empty allocator.
    pub const fn new() -> Self {
        Self {
            top: AtomicUsize::new(0),
        }
    }

    fn top(&self) -> usize {
        match self.top.load(Ordering::Relaxed) {
            0 => &raw const __heap_base as usize,
            top => top,
        }
    }

    /// Allocates `size` bytes at `start`, growing the memory if needed. Returns null on failure.
    fn take(&self, start: usize, size: usize) -> *mut u8 {
        let Some(end) = start.checked_add(size) else {
            return null_mut();
        };
        let have = memory_size::<0>() * PAGE;
        if end > have && memory_grow::<0>((end - have).div_ceil(PAGE)) == usize::MAX {
            return null_mut();
        }
        self.top.store(end, Ordering::Relaxed);
        start as *mut u8
    }
}

// SAFETY: each allocation starts at or above `top`, and no live allocation extends past `top`, so
// none overlap. Instances are single-threaded, and a component that selects this allocator must
// have no other code that grows the memory.
unsafe impl GlobalAlloc for CallAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        match self.top().checked_next_multiple_of(layout.align()) {
            Some(start) => self.take(start, layout.size()),
            None => null_mut(),
        }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        if pointer as usize + layout.size() == self.top() {
            self.top.store(pointer as usize, Ordering::Relaxed);
        }
    }

    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        if pointer as usize + layout.size() == self.top() {
            return self.take(pointer as usize, size);
        }
        if size <= layout.size() {
            return pointer;
        }
        // SAFETY: the caller guarantees that `size` is non-zero and valid for the alignment.
        // Both allocations hold at least the `layout.size()` bytes that are copied.
        unsafe {
            let moved = self.alloc(Layout::from_size_align_unchecked(size, layout.align()));
            if !moved.is_null() {
                core::ptr::copy_nonoverlapping(pointer, moved, layout.size());
            }
            moved
        }
    }
}

package runtime

import "unsafe"

const pageSize = 64 << 10

// The unused part of the last chunk from sbrk.
var (
	next      unsafe.Pointer
	remaining uintptr
)

//go:linkname sbrk runtime.sbrk
func sbrk(size uintptr) unsafe.Pointer

// realloc allocates the strings and lists that the host passes in.
//
// It must not use the Go heap. An allocation there can start the garbage collector, which
// reads the clock and drops handles, and a component that calls the host from here traps.
// The WASI adapter also calls it before the heap exists. Nothing is freed, because an
// instance serves one call.
//
//go:wasmexport cabi_realloc
func realloc(old unsafe.Pointer, oldSize, _, size uintptr) unsafe.Pointer {
	// A multiple of every alignment.
	padded := (size + 15) &^ 15
	if padded >= remaining {
		remaining = (padded + pageSize) &^ (pageSize - 1)
		if next = sbrk(remaining); next == nil {
			panic("out of memory")
		}
	}
	block := next
	next, remaining = unsafe.Add(next, padded), remaining-padded
	copy(unsafe.Slice((*byte)(block), size), unsafe.Slice((*byte)(old), oldSize))
	return block
}

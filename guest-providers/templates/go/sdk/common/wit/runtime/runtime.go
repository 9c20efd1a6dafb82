// Package runtime manages memory and resource handles for the generated bindings.
package runtime

import (
	"runtime"
	"unsafe"
)

// NoHost is the panic of a host function outside WebAssembly, as under `go test`.
const NoHost = "keyhost: host functions work only inside a component; test this code with a compliance case"

// RequireHost panics outside WebAssembly.
func RequireHost() {
	if runtime.GOARCH != "wasm" {
		panic(NoHost)
	}
}

// Handle is an index into the host's resource table, or zero once it has been given away.
type Handle int32

// MakeHandle wraps an index from the host.
func MakeHandle(index int32) *Handle { return (*Handle)(&index) }

// Set replaces the index.
func (h *Handle) Set(index int32) { *h = Handle(index) }

// Use returns the index for a borrow.
func (h *Handle) Use() int32 {
	if *h == 0 {
		panic("use of a handle that was already returned or dropped")
	}
	return int32(*h)
}

// Take returns the index and gives up ownership.
func (h *Handle) Take() int32 {
	defer h.Set(0)
	return h.Use()
}

// TakeOrNil is like Take, but returns zero if the handle was already given away.
func (h *Handle) TakeOrNil() int32 {
	defer h.Set(0)
	return int32(*h)
}

// Allocate returns pinned memory that is aligned for any WIT type.
func Allocate(pinner *runtime.Pinner, size, _ uintptr) unsafe.Pointer {
	words := make([]uint64, size/8+1)
	pinner.Pin(&words[0])
	return unsafe.Pointer(&words[0])
}

// Unpin does nothing, because values from the host live outside the Go heap.
func Unpin() {}

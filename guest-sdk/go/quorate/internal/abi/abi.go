// Package abi implements the canonical ABI's memory layouts and allocation. It is internal to the SDK.
package abi

import (
	"runtime"
	"runtime/debug"
	"unsafe"
)

// Bytes is the ABI's layout of a list. Its pointer has 4 bytes, regardless of the size of a Go pointer.
type Bytes struct {
	address, length uint32
}

// At returns the bytes at an address, without copying them.
func At(data unsafe.Pointer, length uint32) []byte {
	return unsafe.Slice((*byte)(data), length)
}

// Of returns the address and length of a slice, which must stay alive until the host has read it.
func Of(bytes []byte) Bytes {
	return Bytes{uint32(uintptr(unsafe.Pointer(unsafe.SliceData(bytes)))), uint32(len(bytes))}
}

// Pointer returns the address of the first element.
func (bytes Bytes) Pointer() unsafe.Pointer {
	return unsafe.Add(unsafe.Pointer(nil), bytes.address)
}

// Length returns the number of elements, which are not always bytes.
func (bytes Bytes) Length() uint32 {
	return bytes.length
}

// Take returns the bytes that the host wrote. They stay valid as long as they are referenced.
func (bytes Bytes) Take() []byte {
	return At(bytes.Pointer(), bytes.length)
}

// kept references the buffers that the host allocated or has yet to read, until the call ends. The garbage collector
// cannot see the host's pointers. The initial capacity spares a typical call from growing it.
var kept = make([][]byte, 0, 64)

// Keep keeps bytes alive until the call ends, and returns their address and length.
func Keep(bytes []byte) Bytes {
	kept = append(kept, bytes)
	return Of(bytes)
}

// End releases all buffers of the current call.
func End() {
	clear(kept)
	kept = kept[:0]
}

// Allocate implements cabi_realloc, through which the host allocates in the component.
func Allocate(old unsafe.Pointer, oldLength, alignment, length uint32) unsafe.Pointer {
	// Allocating 64-bit words satisfies the strictest alignment.
	words := make([]uint64, max(1, (length+7)/8))
	bytes := unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(words))), length)
	if oldLength > 0 {
		copy(bytes, unsafe.Slice((*byte)(old), oldLength))
	}
	kept = append(kept, bytes)
	return unsafe.Pointer(unsafe.SliceData(words))
}

// Result is the ABI's layout of a call's result.
type Result struct {
	IsError uint8
	Bytes   Bytes
}

// The garbage collector reads the clock, and a component must not call the host during cabi_realloc or a post-return
// function. Automatic collection is therefore disabled, and Collect runs it at the end of a call.
var collector struct {
	// Bytes counted since the last check of the heap size.
	bytes uint64
	// The heap size after the last collection.
	live uint64
}

const (
	// The heap size is checked once per checkIntervalBytes. Each call counts as callBytes plus its payload.
	checkIntervalBytes = 1 << 20
	callBytes          = 4 << 10
	// A collection runs when the heap exceeds twice its live size plus spareBytes.
	spareBytes = 8 << 20
)

func init() {
	debug.SetGCPercent(-1)
}

// Collect counts a finished call with a payload of the given size, and collects garbage if the heap has grown enough.
func Collect(bytes int) {
	collector.bytes += uint64(bytes) + callBytes
	if collector.bytes < checkIntervalBytes {
		return
	}
	collector.bytes = 0
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	if stats.HeapAlloc > 2*collector.live+spareBytes {
		runtime.GC()
		runtime.ReadMemStats(&stats)
		collector.live = stats.HeapAlloc
	}
}

// result is global because the host reads it after the call has returned.
var result Result

// Lowered is the address at which the host reads a result.
type Lowered = unsafe.Pointer

// Answer lowers a reply, or an error payload if isError is set.
func Answer(bytes []byte, isError bool) Lowered {
	Collect(len(bytes))
	result = Result{Bytes: Keep(bytes)}
	if isError {
		result.IsError = 1
	}
	return unsafe.Pointer(&result)
}

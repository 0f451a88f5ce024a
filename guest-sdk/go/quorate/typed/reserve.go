package typed

import "runtime"

// A node rewinds an instance to the end of its initialization, so what a call grows, every call grows again.

const (
	// callStackBytes covers the SDK's frames for rows with several levels of nesting, and leaves room for the method's.
	callStackBytes = 24 << 10
	// heapStepBytes is the unit in which Go 1.26 grows the heap.
	heapStepBytes = 512 << 10
)

// reserveMemory makes room for a typical call.
func reserveMemory() {
	growStack(0)
	// Little of the first step is free, and a call that grows the memory costs the node a new instance. This adds two
	// steps, and leaves almost all of the second free. Nothing touches the slice, so it needs no physical memory.
	runtime.KeepAlive(make([]byte, heapStepBytes+1))
}

// growStack makes Go enlarge the stack on which the host calls the plugin. Doubling it during a call takes more than
// 130,000 fuel, to walk and adjust the frames.
//
//go:noinline
func growStack(index int) byte {
	var frame [callStackBytes]byte
	frame[index] = 1 // a variable index keeps the compiler from removing the array
	return frame[0]
}

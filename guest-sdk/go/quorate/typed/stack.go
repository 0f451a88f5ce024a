package typed

// callStackBytes covers the SDK's frames for rows with several levels of nesting, and leaves room for the method's.
const callStackBytes = 24 << 10

// growStack makes Go enlarge the stack during initialization. The host calls the plugin on that same stack, and would
// otherwise pay for doubling it in every call: more than 130,000 fuel each time, to walk and adjust the frames.
//
//go:noinline
func growStack(index int) byte {
	var frame [callStackBytes]byte
	frame[index] = 1 // a variable index keeps the compiler from removing the array
	return frame[0]
}

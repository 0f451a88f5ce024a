//go:build wasm

package answers

import (
	"unsafe"

	"quorate"
	"quorate/internal/abi"
)

//go:wasmexport quorate:machine/answers@0.1.0#answered
//lint:ignore U1000 The host calls it.
func exportAnswered(
	index uint64, ordinal uint32, timeMs uint64,
	origin unsafe.Pointer, originLength uint32,
	tag unsafe.Pointer, tagLength uint32,
	outcome uint32,
	payload unsafe.Pointer, payloadLength uint32,
) unsafe.Pointer {
	err := exported(&quorate.Context{Index: index, Ordinal: ordinal, TimeMs: timeMs}, Answer{
		Origin:  abi.At(origin, originLength),
		Tag:     abi.At(tag, tagLength),
		Outcome: Outcome(outcome),
		Payload: abi.At(payload, payloadLength),
	})
	abi.Collect(int(originLength + tagLength + payloadLength))
	return quorate.Answer(nil, err)
}

//go:wasmexport cabi_post_quorate:machine/answers@0.1.0#answered
//lint:ignore U1000 The host calls it.
func exportAnsweredPost(unsafe.Pointer) {
	abi.End()
}

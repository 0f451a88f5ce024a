//go:build wasm

package outbox

import (
	"unsafe"

	"quorate/internal/abi"
)

//go:wasmimport quorate:machine/outbox@0.1.0 send
func outboxSend(
	origin unsafe.Pointer, originLength uint32,
	to unsafe.Pointer, toLength uint32,
	key unsafe.Pointer, keyLength uint32,
	command unsafe.Pointer, commandLength uint32,
	tag unsafe.Pointer, tagLength uint32,
)

func send(message Message) {
	origin, to, key := abi.Keep(message.Origin), abi.Keep([]byte(message.To)), abi.Keep(message.Key)
	command, tag := abi.Keep(message.Command), abi.Keep(message.Tag)
	outboxSend(
		origin.Pointer(), origin.Length(),
		to.Pointer(), to.Length(),
		key.Pointer(), key.Length(),
		command.Pointer(), command.Length(),
		tag.Pointer(), tag.Length(),
	)
}

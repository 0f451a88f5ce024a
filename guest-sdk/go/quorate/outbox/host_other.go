//go:build !wasm

package outbox

import "quorate/internal/native"

func send(message Message) {
	native.Current().Send(message.Origin, message.To, message.Key, message.Command, message.Tag)
}

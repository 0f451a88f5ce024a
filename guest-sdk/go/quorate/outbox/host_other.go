//go:build !wasm

package outbox

func send(Message) {
	panic("Send is available only in a component; run the plugin with `quorate plugin test`")
}

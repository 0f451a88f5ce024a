//go:build !wasm

package stream

// The stream exists only in a component. The rest of a machine can be tested natively.
const unavailableMessage = "snapshots are available only in a component; run the plugin with `quorate plugin test`"

func write([]byte)       { panic(unavailableMessage) }
func read(uint32) []byte { panic(unavailableMessage) }

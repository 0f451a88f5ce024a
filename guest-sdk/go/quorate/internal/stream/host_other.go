//go:build !wasm

package stream

// The stream exists only in a component. The rest of a machine can be tested natively.
const nowhere = "snapshots are available only in a component; run the plugin with `quorate plugin test`"

func write([]byte)       { panic(nowhere) }
func read(uint32) []byte { panic(nowhere) }

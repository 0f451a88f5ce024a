//go:build !wasm

package stream

// A snapshot is there only in a component; what a machine has besides can be tested anywhere.
const nowhere = "snapshots are available only in a component; run the plugin with `quorate plugin test`"

func write([]byte)       { panic(nowhere) }
func read(uint32) []byte { panic(nowhere) }

//go:build !wasm

package quorate

import "quorate/internal/native"

func group() Group {
	id, name := native.Current().Group()
	return Group{id, name}
}

func random() uint64             { return native.Current().Random() }
func log(_ Level, line []byte)   { native.Current().Log(string(line)) }
func emit(topic, payload []byte) { native.Current().Emit(string(topic), payload) }
func setEventKey(key []byte)     { native.Current().SetEventKey(key) }
func setTimer(id, atMs uint64)   { native.Current().SetTimer(id, atMs) }
func cancelTimer(id uint64)      { native.Current().CancelTimer(id) }

func propose([]byte) {
	panic("Propose is available only in a component; run the plugin with `quorate plugin test`")
}

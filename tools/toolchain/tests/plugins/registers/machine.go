// A memory machine that reshards. It logs commands, and keeps the last command of each routing key.
package main

import (
	"encoding/binary"
	"maps"
	"slices"

	"quorate"
	"quorate/memory"
	"quorate/ranges"
	"quorate/resharding"
)

// registers maps positions to values.
type registers map[string]string

func requestPosition() string {
	key, _ := ranges.RoutingKey()
	return string(ranges.Position(key))
}

func (r registers) appendEntry(data []byte, position string) []byte {
	for _, field := range []string{position, r[position]} {
		data = append(binary.AppendUvarint(data, uint64(len(field))), field...)
	}
	return data
}

func (r registers) Apply(context *quorate.Context, command []byte) ([]byte, error) {
	context.Log(quorate.Info, "%s", command)
	r[requestPosition()] = string(command)
	return nil, nil
}

func (r registers) Query(quorate.Host, []byte) ([]byte, error) {
	return []byte(r[requestPosition()]), nil
}

func (r registers) Save() (saved []byte, _ error) {
	for _, position := range slices.Sorted(maps.Keys(r)) {
		saved = r.appendEntry(saved, position)
	}
	return saved, nil
}

func (r registers) Load(saved []byte) error {
	for len(saved) > 0 {
		var fields [2]string
		for i := range fields {
			length, start := binary.Uvarint(saved)
			if start <= 0 || length > uint64(len(saved)-start) {
				return quorate.RejectBytes(saved)
			}
			fields[i], saved = string(saved[start:][:length]), saved[start:][length:]
		}
		r[fields[0]] = fields[1]
	}
	return nil
}

func (r registers) release(_ *quorate.Context, floor []byte, size int) (border, slice []byte, _ error) {
	for _, position := range slices.Backward(slices.Sorted(maps.Keys(r))) {
		if position < string(floor) {
			break
		}
		if len(slice) > size {
			return border, slice, nil
		}
		border, slice = []byte(position), r.appendEntry(slice, position)
		delete(r, position)
	}
	return floor, slice, nil
}

func (r registers) adopt(_ *quorate.Context, slice []byte) error {
	return r.Load(slice)
}

func init() {
	machine := registers{}
	memory.Export(machine)
	resharding.Export(machine.release, machine.adopt)
}

func main() {}

// Package stream transfers snapshots and slices between a plugin and the host.
package stream

// maxChunkBytes is the limit of one host call.
const maxChunkBytes = 1 << 20

// Write appends data to the stream.
func Write(data []byte) {
	for len(data) > 0 {
		chunk := data[:min(len(data), maxChunkBytes)]
		write(chunk)
		data = data[len(chunk):]
	}
}

// ReadAll returns the rest of the stream.
func ReadAll() (data []byte) {
	for chunk := read(maxChunkBytes); len(chunk) > 0; chunk = read(maxChunkBytes) {
		data = append(data, chunk...)
	}
	return data
}

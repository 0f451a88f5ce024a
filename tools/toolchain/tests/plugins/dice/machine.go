// Replies with a value from the source of random numbers that the request names, or else loads that time zone.
package main

import (
	secure "crypto/rand"
	"fmt"
	"hash/maphash"
	old "math/rand"
	"math/rand/v2"
	"time"

	"quorate"
	"quorate/memory"
)

type dice struct{}

func draw(source string) any {
	switch source {
	case "math/rand":
		return old.Int()
	case "math/rand.Read":
		// Fewer bytes than one draw has.
		bytes := make([]byte, 5)
		//lint:ignore SA1019 Libraries still call it.
		_, _ = old.Read(bytes)
		return bytes
	case "math/rand/v2":
		return rand.Int()
	case "crypto/rand":
		return secure.Text()
	case "maphash":
		return maphash.String(maphash.MakeSeed(), "")
	case "seeded":
		return old.New(old.NewSource(1)).Int()
	}
	_, err := time.LoadLocation(source)
	return err
}

func (dice) Apply(_ *quorate.Context, source []byte) ([]byte, error) {
	return fmt.Append(nil, draw(string(source))), nil
}

func (dice) Query(_ quorate.Host, source []byte) ([]byte, error) {
	return fmt.Append(nil, draw(string(source))), nil
}

func (dice) Save() ([]byte, error) { return nil, nil }
func (dice) Load([]byte) error     { return nil }

func init() { memory.Export(dice{}) }

func main() {}

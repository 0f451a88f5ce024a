// Package write extends the fixed timeout of nacos-sdk-go's configuration writes.
package write

import (
	"fmt"
	"strings"
	"time"
)

// clientTimeout is the time after which the client gives up on a write, whatever its configuration.
const clientTimeout = 3 * time.Second

// Within sends an idempotent write until it gets an answer, and panics unless that is a success.
func Within(timeout time.Duration, description string, send func() (bool, error)) {
	for end := time.Now().Add(timeout); ; {
		start := time.Now()
		ok, err := send()
		if ok && err == nil {
			return
		}
		connecting := err != nil && strings.Contains(err.Error(), "client not connected")
		unanswered := connecting || time.Since(start) >= clientTimeout
		if !unanswered || time.Now().After(end) {
			panic(fmt.Sprintf("%s: %v %v", description, ok, err))
		}
	}
}

package quorate

import (
	"net"
	"testing"
	"time"
)

func TestUserDoesNotRetryAfterALongSleep(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	client, err := New(Config{Addresses: []string{listener.Addr().String()}})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	endsAfter := func(sleep time.Duration) bool {
		c := client.newCall(nil, time.Now().Add(time.Hour))
		c.keyedAt = time.Now().Add(-sleep)
		return c.ended(t.Context()) != nil
	}
	if endsAfter(6 * time.Minute) {
		t.Error("a token's call ended")
	}
	client.userRefusal.Store(&Error{})
	if endsAfter(0) || !endsAfter(6*time.Minute) {
		t.Error("a user's call must end only after the sleep")
	}
}

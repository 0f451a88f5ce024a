package access

import (
	"testing"

	"quorate"
	"quorate/internal/native"
	"quorate/store"
	"quorate/typed"
)

type host struct {
	native.Host
	claims []byte
}

func (h host) Claims() []byte { return h.claims }

type wrapper struct{ *typed.Plugin }

func (wrapper) Apply(*quorate.Context, store.Store, []byte) ([]byte, error) { return nil, nil }
func (wrapper) Query(quorate.Host, store.View, []byte) ([]byte, error)      { return nil, nil }

func TestWrapperOfATypedPluginIsClosedToUsers(t *testing.T) {
	machine := guard(wrapper{typed.NewPlugin()})
	for _, claims := range [][]byte{nil, []byte("{}")} {
		native.Run(host{claims: claims}, func() {
			_, applyErr := machine.Apply(nil, store.Store{}, nil)
			_, queryErr := machine.Query(quorate.Host{}, store.View{}, nil)
			if isUser := claims != nil; (applyErr != nil) != isUser || (queryErr != nil) != isUser {
				t.Errorf("claims %q: %v, %v", claims, applyErr, queryErr)
			}
		})
	}
}

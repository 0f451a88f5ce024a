package typed

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"quorate/internal/codec"
	"quorate/internal/native"
)

// A claimsHost has no routing key, and no state.
type claimsHost struct {
	native.Host
	claims []byte
}

func (h claimsHost) Claims() []byte           { return h.claims }
func (claimsHost) RoutingKey() ([]byte, bool) { return nil, false }

// A leading space makes a request take the general path.
func TestRandomRequestsAreAnsweredAsByTheGeneralPath(t *testing.T) {
	type arguments struct {
		Count int    `json:"count"`
		Show  string `json:"show" quorate:"routingKey"`
		PageRequest
	}
	p := NewPlugin()
	NewQuery(p, "echo", "", func(ctx *QueryContext, args arguments) (map[string]arguments, error) {
		return map[string]arguments{ctx.RoutingKey(): args}, nil
	})
	NewQuery(p, "none", "", func(*QueryContext, None) (int, error) { return 1, nil })
	NewCommand(p, "command", "", func(*Context, None) (int, error) { return 2, nil })
	var wasParsed bool
	for i, d := range p.definitions {
		p.definitions[i].run = func(ctx *Context, args codec.Object) ([]byte, error) {
			wasParsed = true
			return d.run(ctx, args)
		}
	}
	requests := []string{
		`{"method":"echo","args":{"count":-12,"show":"gala"}}`,
		`{"method":"echo","args":{"after":null,"limit":5,"show":"\u00e9","count":0}}`,
		`{"method":"echo","args":{"count":1,"show":""}}`,
		`{"method":"none","args":{}}`,
		`{"method":"none","args":{},"args":{"count":1}}`,
		`{"method":"command","args":{}}`,
		`{"method":"$describe","args":{}}`,
	}
	const cases, alphabet = 10_000, `01-."\,:{}[] an`
	r, direct := rand.New(rand.NewPCG(1, 0)), 0
	for range cases {
		request, host := requests[r.IntN(len(requests))], claimsHost{}
		if r.IntN(3) > 0 {
			at := r.IntN(len(request))
			request = request[:at] + alphabet[r.IntN(len(alphabet)):][:r.IntN(2)] + request[at+r.IntN(2):]
		}
		if r.IntN(10) == 0 {
			host.claims = []byte("{}")
		}
		native.Run(host, func() {
			answer := func(request string) (string, bool) {
				reply, err := p.dispatch(queries, new(Context), []byte(request))
				return fmt.Sprint(string(reply), encodeError(err)), err == nil
			}
			want, _ := answer(" " + request)
			wasParsed = false
			if got, ok := answer(request); got != want {
				t.Fatalf("%s:\n got %s\nwant %s", request, got, want)
			} else if ok && !wasParsed && !strings.Contains(request, "$describe") {
				direct++
			}
		})
	}
	if direct < cases/8 {
		t.Errorf("only %d of %d requests were read directly", direct, cases)
	}
}

func TestAContextFollowsItsRoutingKey(t *testing.T) {
	ctx := new(Context)
	for _, ctx.route = range []string{"", "a\x00", "a\x00", ""} {
		if got, want := routePrefix(ctx), routesPrefix+encodeRoute(ctx.route); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

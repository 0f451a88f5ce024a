package typedtest

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"quorate"
	"quorate/answers"
	"quorate/caller"
	"quorate/store"
	"quorate/typed"
)

const (
	defaultTenant = "test"
	maxDeliveries = 1000
)

// A Network carries messages between harnesses, and to simulated endpoints. The zero value is empty and ready for use.
// It is not safe for concurrent use.
type Network struct {
	groups    []*Harness // in the order of joining, which makes delivery deterministic
	endpoints map[string]func(typed.HTTPRequest) typed.HTTPResponse
}

// Join adds a harness as the group TENANT/NAME, or NAME in the tenant "test". It sets [Harness.Group], and returns the
// harness. It fails the test if the name or the harness has already joined.
func (n *Network) Join(name string, h *Harness) *Harness {
	h.t.Helper()
	name = qualify(defaultTenant, name)
	for _, other := range n.groups {
		if other == h || other.Group.Name == name {
			h.t.Fatalf("the group %s has already joined the network", other.Group.Name)
		}
	}
	n.groups = append(n.groups, h)
	h.Group = quorate.Group{ID: uint64(len(n.groups)), Name: name}
	return h
}

// Serve sets the function that responds for an endpoint of all groups. The statuses 429 and 5xx, which a gateway
// keeps retrying, give the unknown outcome.
func (n *Network) Serve(name string, respond func(typed.HTTPRequest) typed.HTTPResponse) {
	if n.endpoints == nil {
		n.endpoints = map[string]func(typed.HTTPRequest) typed.HTTPResponse{}
	}
	n.endpoints[name] = respond
}

// Deliver delivers messages and runs their callbacks, until only messages to absent names are pending. Callbacks
// advance the log time of all groups, as in [Harness.Answer]. Grants between tenants are not checked.
//
// It returns the joined errors of callbacks and scheduled calls, which [Network.Advance] retries, and fails after 1,000
// deliveries. A receiver's rejection or trap is an outcome, not an error.
func (n *Network) Deliver() error {
	var failures error
	for delivered := 0; ; {
		before, wait := delivered, time.Duration(0)
		for _, sender := range n.groups {
			for _, message := range sender.Messages() {
				receive := n.receiver(sender, message)
				if receive == nil {
					continue
				}
				if delivered++; delivered > maxDeliveries {
					return errors.Join(failures, fmt.Errorf("messages remain after %d deliveries; look for a loop", maxDeliveries))
				}
				if err := sender.record(message, receive()); err != nil {
					return errors.Join(failures, err)
				}
			}
		}
		if delivered == before {
			return failures
		}
		for _, h := range n.groups {
			wait = max(wait, h.timeForDueCalls())
		}
		failures = errors.Join(failures, n.Advance(wait))
	}
}

// Advance calls [Harness.Advance] on every group. It delivers no messages.
func (n *Network) Advance(duration time.Duration) (failures error) {
	for _, h := range n.groups {
		failures = errors.Join(failures, h.Advance(duration))
	}
	return failures
}

// receiver returns the function that runs a message, or nil if its destination is absent.
func (n *Network) receiver(sender *Harness, message *Message) func() Outcome {
	tenant, name, _ := strings.Cut(sender.Group.Name, "/")
	if request, isHTTP := message.HTTP(); isHTTP {
		if respond := n.endpoints[message.To[len(endpointPrefix):]]; respond != nil {
			return func() Outcome {
				response := respond(request)
				if response.Status == 429 || response.Status >= 500 {
					return Unknown()
				}
				return Applied(response)
			}
		}
	}
	for _, h := range n.groups {
		if h.Group.Name == qualify(tenant, message.To) {
			if !strings.HasPrefix(h.Group.Name, tenant+"/") {
				name = sender.Group.Name
			}
			from := &caller.Identity{Tenant: tenant, Name: "group:" + name, Role: "group"}
			return func() Outcome { return h.receive(from, message) }
		}
	}
	return nil
}

func (h *Harness) receive(from *caller.Identity, message *Message) Outcome {
	host := h.newHost(commandCall)
	host.caller, host.delivered = from, message
	reply, err := h.runOn(host, func() ([]byte, error) {
		return h.plugin.Apply(h.entry(), store.Store{}, []byte(message.Command))
	})
	if err != nil {
		h.t.Logf("%s did not apply a message from %s: %v", h.Group.Name, from.Name, err)
		return Rejected(err)
	}
	return Outcome{answers.Reply, reply}
}

func qualify(tenant, name string) string {
	if strings.Contains(name, "/") {
		return name
	}
	return tenant + "/" + name
}

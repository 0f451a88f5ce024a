package main

import (
	"errors"
	"testing"

	"quorate/caller"
	"quorate/typed"
	"quorate/typed/typedtest"
)

func TestMethodAdmitsOnlyItsKindsOfCallers(t *testing.T) {
	h := typedtest.New(t, plugin)
	for role, admitted := range map[string][3]bool{
		"write": {true, false, true}, "group": {true, false, false}, "user": {false, true, true},
	} {
		h.Caller = &caller.Identity{Name: "user:login:ada", Role: role}
		var errs [3]error
		_, errs[0] = typedtest.Submit(h, sign, typed.None{})
		_, errs[1] = typedtest.Submit(h, putNote, noteArgs{})
		_, errs[2] = typedtest.Query(h, getProfile, typed.None{})
		for i, err := range errs {
			if admitted[i] && err != nil || !admitted[i] && !errors.Is(err, typed.ErrForbidden) {
				t.Errorf("%s, method %d: %v", role, i, err)
			}
		}
	}
}

func TestUserHasAnIssuerASubjectAndClaims(t *testing.T) {
	h := typedtest.New(t, plugin)
	for claims, org := range map[string]string{`{"org":"acme"}`: `,"org":"acme"`, `{"org":1}`: "", `{}`: ""} {
		h.SetUser("login", "urn:ada", claims)
		if got, err := h.QueryJSON(`{"method":"profile"}`); got != `{"issuer":"login","subject":"urn:ada"`+org+`}` {
			t.Errorf("%s: %s, %v", claims, got, err)
		}
	}
}

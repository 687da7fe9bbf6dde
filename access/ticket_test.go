package access

import (
	"errors"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// TestTicket checks that a ticket allows only reads, from one origin, for a limited time.
func TestTicket(t *testing.T) {
	f := newFixture(t)
	const origin = "http://a:9797"
	ticket := f.auth.NewTicket(admin(), origin)
	request := func(method, ticket, origin string, required Requirement) (Caller, error) {
		r, err := http.NewRequestWithContext(t.Context(), method, "/?"+url.Values{TicketParam: {ticket}}.Encode(), nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Origin", origin)
		return f.auth.Caller(r, required, f.find)
	}
	ticketRoute := Requirement{Ticket: true}
	c, err := request(http.MethodGet, ticket, origin, ticketRoute)
	if err != nil || c.Role != fsm.RoleReader || c.Origin != origin || c.Session {
		t.Errorf("an admin's ticket gives %+v, %v; want a reader", c, err)
	}
	for name, refused := range map[string]func() (Caller, error){
		"a write": func() (Caller, error) { return request(http.MethodPost, ticket, origin, ticketRoute) },
		"another site's page": func() (Caller,
			error) {
			return request(http.MethodGet, ticket, "http://evil.example", ticketRoute)
		},
		"no origin":               func() (Caller, error) { return request(http.MethodGet, ticket, "", ticketRoute) },
		"a forged ticket":         func() (Caller, error) { return request(http.MethodGet, "9"+ticket, origin, ticketRoute) },
		"a truncated ticket":      func() (Caller, error) { return request(http.MethodGet, ticket[:20], origin, ticketRoute) },
		"a route without tickets": func() (Caller, error) { return request(http.MethodGet, ticket, origin, Requirement{}) },
		"a ticket as a password":  func() (Caller, error) { return f.auth.ByToken(t.Context(), ticket, f.find) },
	} {
		if c, err := refused(); !errors.Is(err, ErrInvalidToken) && !errors.Is(err, ErrNoCredentials) {
			t.Errorf("%s was accepted: %+v, %v", name, c, err)
		}
	}
	pass := f.auth.NewPass(admin(), origin)
	if c, err := f.auth.ByPass(t.Context(), pass, origin, f.find); err != nil || c.Role != fsm.RoleReader {
		t.Errorf("ByPass = %+v, %v; want a reader", c, err)
	}
	for name, refused := range map[string]func() (Caller, error){
		"a pass as a ticket":  func() (Caller, error) { return request(http.MethodGet, pass, origin, ticketRoute) },
		"a ticket as a pass":  func() (Caller, error) { return f.auth.ByPass(t.Context(), ticket, origin, f.find) },
		"another site's pass": func() (Caller, error) { return f.auth.ByPass(t.Context(), pass, "http://evil.example", f.find) },
	} {
		if c, err := refused(); !errors.Is(err, ErrInvalidToken) {
			t.Errorf("%s was accepted: %+v, %v", name, c, err)
		}
	}
	f.now = f.now.Add(15 * time.Minute)
	if _, err := request(http.MethodGet, ticket, origin, ticketRoute); !errors.Is(err, ErrInvalidToken) {
		t.Errorf("expired ticket: %v, want ErrInvalidToken", err)
	}
}

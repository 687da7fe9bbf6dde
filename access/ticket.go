package access

import (
	"context"
	"crypto/hmac"
	"encoding/base64"
	"encoding/hex"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// TicketParam is the part of a query that a ticket comes in: a browser sends no header with
// a stream of events, and another node's page no cookie.
const TicketParam = "ticket"

const (
	ticketTTL = 15 * time.Minute // short, since what stands in an address is seen by more than a cookie is
	passTTL   = 24 * time.Hour
)

// A page's papers. Each is signed for what it is.
const (
	kindTicket = "ticket"
	kindPass   = "pass"
)

// NewTicket makes a ticket for a page of a caller's: with it the page reads on at another
// node, when the one that served it is away. It is good for what takes a ticket (Need),
// for reading, and for pages of that origin, such as "http://host:9797".
func (a *Auth) NewTicket(c Caller, origin string) string {
	return a.issue(kindTicket, c, origin, ticketTTL)
}

// NewPass makes what a page gets new tickets for, at any node, for as long as it may be
// watched. It is good for nothing else, and stands in no address.
func (a *Auth) NewPass(c Caller, origin string) string { return a.issue(kindPass, c, origin, passTTL) }

func (a *Auth) issue(kind string, c Caller, origin string, ttl time.Duration) string {
	payload := strconv.FormatInt(a.now().Add(ttl).Unix(), 10) + "." + c.Grant + "." + base64.RawURLEncoding.EncodeToString([]byte(origin))
	return payload + "." + base64.RawURLEncoding.EncodeToString(derive(a.sessionKey, kind, payload))
}

// byTicket says whose page a request comes from.
func (a *Auth) byTicket(r *http.Request, find TokenLookup) (Caller, error) {
	if r.Method != http.MethodGet {
		return Caller{}, ErrInvalidToken
	}
	return a.verifyPageCredential(r.Context(), kindTicket, r.URL.Query().Get(TicketParam), r.Header.Get("Origin"), find)
}

// ByPass says whose page of an origin has shown a pass.
func (a *Auth) ByPass(ctx context.Context, credential, origin string, find TokenLookup) (Caller, error) {
	return a.verifyPageCredential(ctx, kindPass, credential, origin, find)
}

// holderOf says whose page has shown a paper. Whatever they may do, it lets them read.
func (a *Auth) verifyPageCredential(ctx context.Context, kind, credential, requestOrigin string, find TokenLookup) (Caller, error) {
	parts := strings.Split(credential, ".")
	if len(parts) != 4 {
		return Caller{}, ErrInvalidToken
	}
	signature, err := base64.RawURLEncoding.DecodeString(parts[3])
	if err != nil || !hmac.Equal(signature, derive(a.sessionKey, kind, strings.Join(parts[:3], "."))) {
		return Caller{}, ErrInvalidToken
	}
	unix, err := strconv.ParseInt(parts[0], 10, 64)
	if err != nil || !a.now().Before(time.Unix(unix, 0)) {
		return Caller{}, ErrInvalidToken
	}
	origin, err := base64.RawURLEncoding.DecodeString(parts[2])
	if err != nil || requestOrigin != string(origin) {
		return Caller{}, ErrInvalidToken
	}
	c := admin()
	if parts[1] != "" {
		id, err := hex.DecodeString(parts[1])
		if err != nil {
			return Caller{}, ErrInvalidToken
		}
		if c, err = a.callerForDigest(ctx, id, find); err != nil {
			return Caller{}, err
		}
	}
	c.Role, c.Origin = fsm.RoleReader, string(origin)
	return c, nil
}

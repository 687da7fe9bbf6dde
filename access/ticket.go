package access

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// TicketParam is the query parameter that carries a ticket. Browsers cannot add headers to an event stream request,
// and do not send one node's cookie to another node.
const TicketParam = "ticket"

const (
	ticketTTL = 15 * time.Minute // short, because URLs leak more easily than cookies
	passTTL   = 24 * time.Hour
)

// The kinds of page credential. The kind is part of the signature, so one cannot be used as the other.
const (
	kindTicket = "ticket"
	kindPass   = "pass"
)

// NewTicket creates a ticket that lets a caller's web page keep reading from another node when the node that served
// it is down. A ticket is valid only for reads, on routes with Requirement.Ticket, and from the given origin, such
// as "http://host:9797".
func (a *Auth) NewTicket(c Caller, origin string) string {
	return a.issue(kindTicket, c, origin, ticketTTL)
}

// NewPass creates a longer-lived credential that an open page can exchange for new tickets on any node. A pass is
// valid for nothing else, and never appears in a URL.
func (a *Auth) NewPass(c Caller, origin string) string { return a.issue(kindPass, c, origin, passTTL) }

func (a *Auth) issue(kind string, c Caller, origin string, ttl time.Duration) string {
	payload := strconv.FormatInt(a.now().Add(ttl).Unix(), 10) + "." + c.Grant + "." +
		base64.RawURLEncoding.EncodeToString([]byte(origin))
	return payload + "." + base64.RawURLEncoding.EncodeToString(a.sign(kind, payload))
}

// byTicket authenticates a request by its ticket.
func (a *Auth) byTicket(r *http.Request, find TokenLookup) (Caller, error) {
	if r.Method != http.MethodGet {
		return Caller{}, ErrInvalidToken
	}
	return a.verifyPageCredential(r.Context(), kindTicket, r.URL.Query().Get(TicketParam), r.Header.Get("Origin"), find)
}

// ByPass authenticates a pass presented by a page of the given origin.
func (a *Auth) ByPass(ctx context.Context, credential, origin string, find TokenLookup) (Caller, error) {
	return a.verifyPageCredential(ctx, kindPass, credential, origin, find)
}

// verifyPageCredential authenticates a ticket or pass. The caller gets the reader role, whatever the role of its
// token.
func (a *Auth) verifyPageCredential(ctx context.Context, kind, credential, requestOrigin string, find TokenLookup) (Caller, error) {
	parts := strings.Split(credential, ".")
	if len(parts) != 4 {
		return Caller{}, ErrInvalidToken
	}
	signature, err := base64.RawURLEncoding.DecodeString(parts[3])
	if err != nil || !a.validSignature(signature, kind, strings.Join(parts[:3], ".")) {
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
	c = c.readOnly()
	c.Origin = string(origin)
	return c, nil
}

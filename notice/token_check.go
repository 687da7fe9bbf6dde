package notice

import (
	"context"
	"net/http"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// CheckToken asks a forge for the user that the target's token belongs to. It changes nothing. All three forges
// respond with 401 to an invalid token. They respond with 403 to a valid one whose scopes exclude that request.
func (nt *Notifier) CheckToken(ctx context.Context, forge *fsm.NotificationTarget) fsm.DeliveryResult {
	token, err := nt.cfg.Open(forge.SealedFor(), forge.Sealed)
	if err != nil {
		return fsm.DeliveryResult{Fate: fsm.Rejected, Text: err.Error()}
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(forge.URL, "/")+"/user", nil)
	if err != nil {
		return classifyError(err)
	}
	req.Close = true // only Run closes idle connections, and it runs only on the leader
	req.Header.Set("User-Agent", "narwhal")
	authorize(req, forge.Kind, token)
	resp, err := nt.client.Do(req)
	if err != nil {
		return classifyError(err)
	}
	defer func() { _ = resp.Body.Close() }()
	return classifyResponse(forge, resp, token)
}

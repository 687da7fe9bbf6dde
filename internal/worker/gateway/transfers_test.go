package gateway

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/codepr/narwhal/internal/worker/tunnel"
)

func TestLimitEach(t *testing.T) {
	var handler http.HandlerFunc
	var during func() // runs inside the next request
	send := func(token string) int {
		ctx := context.WithValue(t.Context(), callerKey{}, tunnel.Caller{Token: token})
		w := httptest.NewRecorder()
		handler(w, httptest.NewRequestWithContext(ctx, http.MethodPut, "/", nil))
		return w.Code
	}
	handler = limitEach(1, func(http.ResponseWriter, *http.Request) {
		if run := during; run != nil {
			during = nil
			run()
		}
	})
	var same, other int
	during = func() { same, other = send("a"), send("b") }
	if first, later := send("a"), send("a"); first != 200 || same != 503 || other != 200 || later != 200 {
		t.Errorf("got %d; meanwhile %d, and %d for another worker; afterwards %d", first, same, other, later)
	}
}

package api_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

// cutOff returns a node without the log that reaches one voter, b, but no leader.
func cutOff(w *apitest.World) *apitest.Node {
	w.Nodes["a"].StopReplicating()
	w.Nodes["c"].StopReplicating()
	w.Elect("")
	return w.Nodes["c"]
}

// A voter that is cut off may not know that a token was revoked.
func TestNodeWithoutLogTrustsAVotersTokenForReadsOnly(t *testing.T) {
	w := newWorld(t, nil, "a", "b", "c")
	admin := token(w, "operator", fsm.RoleAdmin)
	c := cutOff(w)
	c.CallWithoutToken("GET", "/api/v1/builds", "", admin...).Want(200) // also fills the token cache
	push, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "/commit", nil)
	if err != nil {
		t.Fatal(err)
	}
	push.Header.Set(admin[0], admin[1])
	if c.Server.MayPush(push) {
		t.Error("a write was authenticated without a leader")
	}
	if !w.Nodes["b"].Server.MayPush(push) {
		t.Error("the voter does not accept the token either, so this test proves nothing")
	}
}

// The voter runs its own read barrier before it responds. Without a leader, that can take longer than AskWithin.
func TestTokenLookupOutlastsTheVotersBarrier(t *testing.T) {
	t.Parallel()
	w := newWorld(t, func(c *api.Config) {
		c.AskWithin, c.HoldWithoutLeader = 2*time.Second, 2500*time.Millisecond
	}, "a", "b", "c")
	reader := token(w, "reader", fsm.RoleReader)
	cutOff(w).CallWithoutToken("GET", "/api/v1/builds", "", reader...).Want(200)
}

func TestUnknownTokensAreLimitedWithoutALeader(t *testing.T) {
	now := time.Now()
	w := newWorld(t, func(c *api.Config) {
		c.Now, c.HoldWithoutLeader = func() time.Time { return now }, time.Millisecond
	}, "a", "b", "c")
	c := cutOff(w)
	const limit = 600
	try := func(i int) *apitest.Response {
		return c.CallWithoutToken("GET", "/api/v1/builds", "", "Authorization", fmt.Sprint("Bearer nwa_", i))
	}
	for i := range limit {
		try(i).Want(503)
	}
	try(limit).Want(429)
}

func TestStaleReadWithANamedTokenAsksNoOtherNode(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	reader := token(w, "reader", fsm.RoleReader)
	w.Nodes["b"].CallWithoutToken("GET", "/api/v1/builds?stale", "", reader...).Want(200)
	if got := w.Requests.Load(); got != 0 {
		t.Errorf("%d requests to other nodes", got)
	}
}

func TestLeaderWithABacklogAcceptsAKnownToken(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	reader := token(w, "reader", fsm.RoleReader)
	w.Nodes["a"].Backlog.Store(true)
	w.Nodes["a"].CallWithoutToken("GET", "/api/v1/leader", "", reader...).Want(200)
}

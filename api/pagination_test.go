package api_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/codepr/narwhal/access"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

// TestPagination reads each list one item at a time. No item may be repeated or skipped.
func TestPagination(t *testing.T) {
	w := newWorld(t, nil, "a", "b", "c")
	for i := range 3 {
		w.Build("test")
		w.Must(fsm.Command{
			SetSecret: &fsm.SetSecret{
				Secret: fsm.Secret{Repo: fmt.Sprint("r", i%2), Name: fmt.Sprint("S", i), Sealed: []byte("x")},
			},
		})
		_, digest := w.Nodes["a"].Auth.NewToken(access.Caller{}, "")
		w.Must(fsm.Command{
			AddGrant: &fsm.AddAPIToken{Grant: fsm.APIToken{Digest: digest, Name: fmt.Sprint("t", i), Role: fsm.RoleReader}},
		})
	}
	addNotificationTargets(w)
	n := w.Nodes["a"]
	for list, key := range map[string]string{
		"forges": "address", "webhooks": "name", "builds": "id", "jobs": "id", "nodes": "id", "secrets": "name",
		"tokens": "name", "audit": "seq",
	} {
		onePage, paged := listKeys(n, list, key, 200), listKeys(n, list, key, 1)
		if len(onePage) < 3 || strings.Join(onePage, " ") != strings.Join(paged, " ") {
			t.Errorf("%s: one page has %q, pages of one have %q", list, onePage, paged)
		}
		n.Call("GET", "/api/v1/"+list+"?cursor=!", "").Want(422)
	}
}

// addNotificationTargets adds three forges and three outgoing webhooks.
func addNotificationTargets(w *apitest.World) {
	w.T.Helper()
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	for i := range 3 {
		host := fmt.Sprintf("git%d.example.com", i)
		for name, kind := range map[string]fsm.TargetKind{
			fsm.ForgeTargetName(host): fsm.KindGitea, fsm.WebhookTargetName(fmt.Sprint("w", i)): fsm.KindWebhook,
		} {
			w.Must(fsm.Command{
				SetListener: &fsm.SetNotificationTarget{
					Listener: fsm.NotificationTarget{Name: name, Kind: kind, URL: "https://" + host, Sealed: []byte("x")},
				},
			})
		}
	}
}

// listKeys returns the key field of every item in a list, reading limit items per page.
func listKeys(n *apitest.Node, list, key string, limit int) (keys []string) {
	cursor := ""
	for range 100 {
		var page map[string]any
		n.Call("GET", fmt.Sprintf("/api/v1/%s?limit=%d%s", list, limit, cursor), "").Want(200).Decode(&page)
		items, _ := page[map[string]string{"audit": "deeds"}[list]].([]any)
		if items == nil {
			items, _ = page[list].([]any)
		}
		for _, item := range items {
			keys = append(keys, fmt.Sprint(item.(map[string]any)[key]))
		}
		next, more := page["next"].(string)
		if !more {
			return keys
		}
		cursor = "&cursor=" + next
	}
	return append(keys, "(too many pages)")
}

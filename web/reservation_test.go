package web_test

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func TestClusterPageShowsReservations(t *testing.T) {
	w, admin := adminOnFollower(t)
	w.Must(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{
		ID: "b", Incarnation: 1, ReservedFor: []string{"acme/api:production", "ops/**"},
	}}})
	wantText(t, "the page", admin.page("/nodes"),
		[]string{"Reserved for <code>acme/api:production</code>, <code>ops/**</code>"}, nil)
}

package forge

import (
	"testing"
	"time"

	"github.com/codepr/narwhal/internal/testing/forgetest"
)

func TestUpdateComment(t *testing.T) {
	forEachKind(t, func(t *testing.T, fake *forgetest.Forge) {
		testUpdateComment(t, fake, clientOf(t, fake, Config{Secret: botToken}))
	})
	t.Run("app", func(t *testing.T) {
		fake, c := startApp(t, time.Hour)
		fake.SetAppPermission("pull_requests", "write")
		testUpdateComment(t, fake, c)
	})
}

func testUpdateComment(t *testing.T, fake *forgetest.Forge, c Client) {
	const copies = pageSize + 1 // narwhal's own comment is then on the second page
	for range copies {
		fake.AddComment(forgetest.Comment{Project: "acme/api", Pull: 7, Author: "otter", Body: CommentMarker + "\ncopy"})
	}
	must(t, UpdateComment(t.Context(), c, "acme/api", 7, "passed", false))
	if n := len(fake.Comments("acme/api", 7)); n != copies {
		t.Fatalf("%d comments without create, want %d", n, copies)
	}
	must(t, UpdateComment(t.Context(), c, "acme/api", 7, "failed", true))
	must(t, UpdateComment(t.Context(), c, "acme/api", 7, "failed\n", true))
	must(t, UpdateComment(t.Context(), c, "acme/api", 7, "fixed", false))
	all := fake.Comments("acme/api", 7)
	if own := all[len(all)-1]; len(all) != copies+1 || own.Body != CommentMarker+"\nfixed" || own.Edits != 1 || all[0].Edits != 0 {
		t.Errorf("%d comments; first %+v, last %+v", len(all), all[0], own)
	}
}

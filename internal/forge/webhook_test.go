package forge

import (
	"fmt"
	"slices"
	"testing"

	"github.com/codepr/narwhal/internal/testing/forgetest"
)

const hookURL = "https://ci.example.com/hooks"

// Other webhooks fill the first page of the list, and must stay.
func TestSetWebhookReplacesOnlyItsOwn(t *testing.T) {
	const others = pageSize + 1
	forEachKind(t, func(t *testing.T, fake *forgetest.Forge) {
		c := clientOf(t, fake, Config{Secret: botToken})
		for i := range others {
			_, err := c.CreateWebhook(t.Context(), "acme/api", fmt.Sprint("https://example.com/", i), "other")
			must(t, err)
		}
		for _, secret := range []string{"first", "second"} {
			must(t, SetWebhook(t.Context(), c, "acme/api", hookURL, secret))
			if own := fake.Hooks("acme/api")[others:]; len(own) != 1 || own[0].Secret != secret {
				t.Errorf("webhooks = %+v, want one with the secret %s", own, secret)
			}
		}
		for range 2 {
			must(t, RemoveWebhook(t.Context(), c, "acme/api", hookURL))
		}
		if n := len(fake.Hooks("acme/api")); n != others {
			t.Errorf("%d webhooks remain, want %d", n, others)
		}
	})
}

func TestGitHubWithoutMergeQueues(t *testing.T) {
	fake := startFake(t, "github")
	fake.UnknownEvent = "merge_group"
	must(t, SetWebhook(t.Context(), clientOf(t, fake, Config{Secret: botToken}), "acme/api", hookURL, "secret"))
	want := []string{"push", "pull_request", "release", "issues", "issue_comment"}
	if hooks := fake.Hooks("acme/api"); len(hooks) != 1 || !slices.Equal(hooks[0].Events, want) {
		t.Errorf("webhooks = %+v", hooks)
	}
}

package api

import (
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"unicode"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// resultStatuses are the statuses that count as a ref's result.
// Chat webhooks send these by default, and skipped builds.
var resultStatuses = []fsm.Status{fsm.Passed, fsm.Failed, fsm.Errored}

// hiddenPath replaces the path and query of a URL that is a secret.
const hiddenPath = "/***"

// matrixRoomID matches a room ID. Since room version 12, it has no server name.
var matrixRoomID = lazyregexp.New(`^![[:graph:]]+$`)

func invalidWebhook(format string, args ...any) error {
	return problem(http.StatusUnprocessableEntity, CodeInvalid, format, args...)
}

// checkWebhook rejects invalid filters, and fields that do not apply to the webhook's format.
func checkWebhook(h *NewWebhook) error {
	_, patternErr := path.Match(h.Repos, "")
	notResult := slices.IndexFunc(h.On, func(s fsm.Status) bool { return !slices.Contains(resultStatuses, s) })
	switch {
	case patternErr != nil:
		return invalidWebhook("repos %.80q: want a name or a pattern such as acme/*", h.Repos)
	case h.OnChange && notResult >= 0:
		return invalidWebhook("on: %s is not a result; to send only changes, select passed, failed or errored",
			h.On[notResult])
	case h.Secret != "" && h.Anew:
		return invalidWebhook("secret and new_secret cannot be used together")
	case h.Format != "" && h.Anew, h.Format.SecretURL() && h.Secret != "":
		return invalidWebhook("secret: %s messages are not signed; omit the signing secret", h.Format)
	case h.Format != fsm.FormatMatrix && h.Room != "":
		return invalidWebhook("room: only the format matrix has a room")
	case h.Format == fsm.FormatMatrix && !matrixRoomID.MatchString(h.Room):
		return invalidWebhook("room: want the room's ID, such as !abc:example.com, and not an alias; " +
			"Matrix clients show it in the room's settings")
	}
	return nil
}

// splitWebhookSecret returns the URL that listings show, and the value to encrypt. The latter is empty if a signing
// secret must be generated.
func splitWebhookSecret(h *NewWebhook) (shownURL, secret string, err error) {
	if err := checkTargetURL(h.URL); err != nil {
		return "", "", err
	}
	u, _ := url.Parse(h.URL) // checked above
	switch {
	case u.Path == hiddenPath, h.Format.SecretURL() && u.RequestURI() == "/":
		return "", "", invalidWebhook("url: enter the complete URL that the service shows for the webhook")
	case h.Format.SecretURL():
		return u.Scheme + "://" + u.Host + hiddenPath, h.URL, nil
	case h.Format != fsm.FormatMatrix:
	case u.RawQuery != "" || strings.Contains(u.Path, "/_matrix"):
		return "", "", invalidWebhook("url: want only the homeserver's URL, such as https://matrix.example.com")
	case h.Secret == "" || strings.ContainsFunc(h.Secret, unicode.IsControl):
		return "", "", invalidWebhook("secret: Matrix needs the access token of a user who has joined the room, on one line")
	}
	return h.URL, h.Secret, nil
}

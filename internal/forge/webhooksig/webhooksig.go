// Package webhooksig signs and verifies webhooks in the Standard Webhooks format. narwhal uses it
// for outgoing webhooks, and GitLab for webhooks that have a signing token.
//
// A signature covers the message ID, the timestamp and the body. Start reading at Sign.
package webhooksig

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// The headers of a signed request.
const (
	HeaderID        = "Webhook-Id"
	HeaderTimestamp = "Webhook-Timestamp"
	HeaderSignature = "Webhook-Signature"
)

// Tolerance is how far a request's timestamp may be from the receiver's clock. It limits how
// long a captured request can be replayed.
const Tolerance = 5 * time.Minute

// keyPrefix marks a key that is encoded in base64.
const keyPrefix = "whsec_"

// ErrMismatch is returned by Verify if none of a request's signatures is valid.
var ErrMismatch = errors.New("signature mismatch")

// Sign returns the value of HeaderSignature: an HMAC-SHA256 of "id.timestamp.body".
func Sign(key, id, timestamp string, body []byte) string {
	secret := []byte(key)
	if text, ok := strings.CutPrefix(key, keyPrefix); ok {
		if raw, err := base64.StdEncoding.DecodeString(text); err == nil {
			secret = raw
		}
	}
	mac := hmac.New(sha256.New, secret)
	mac.Write([]byte(id + "." + timestamp + "."))
	mac.Write(body)
	return "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
}

// Verify checks that one of a request's space-separated signatures was made with key, and that
// the timestamp is within Tolerance of now.
func Verify(key string, header http.Header, body []byte, now time.Time) error {
	timestamp := header.Get(HeaderTimestamp)
	want := []byte(Sign(key, header.Get(HeaderID), timestamp, body))
	for signature := range strings.FieldsSeq(header.Get(HeaderSignature)) {
		if hmac.Equal([]byte(signature), want) {
			return checkTimestamp(timestamp, now)
		}
	}
	return ErrMismatch
}

func checkTimestamp(timestamp string, now time.Time) error {
	seconds, err := strconv.ParseInt(timestamp, 10, 64)
	if err != nil {
		return fmt.Errorf("%s %.40q is not a Unix time in seconds", HeaderTimestamp, timestamp)
	}
	if skew := now.Sub(time.Unix(seconds, 0)).Abs(); skew > Tolerance {
		return fmt.Errorf("%s differs from this node's clock by %s, more than %s: check both clocks",
			HeaderTimestamp, skew.Round(time.Second), Tolerance)
	}
	return nil
}

package bucket

import (
	"errors"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"

	// The four drivers, which register their URL schemes.
	_ "gocloud.dev/blob/azureblob"
	_ "gocloud.dev/blob/fileblob"
	_ "gocloud.dev/blob/gcsblob"
	_ "gocloud.dev/blob/s3blob"
)

// Schemes lists the supported bucket URL schemes.
var Schemes = []string{"s3", "gs", "azblob", "file"}

// address is a validated bucket URL.
type address struct {
	driverURL string // passed to the driver
	original  string // as configured by the operator
	query     string // raw query of original
	display   string // safe to display: without the query
	isDir     bool   // a file:// URL
}

// Validate checks a bucket URL without contacting the bucket. The error includes neither the query nor any
// credentials.
func Validate(raw string) error {
	_, err := parse(raw)
	return err
}

func parse(raw string) (address, error) {
	u, err := url.Parse(raw)
	if err != nil { // not wrapped: it quotes the URL, which may contain a secret
		return address{}, errors.New("invalid URL; use a form such as s3://BUCKET?region=REGION")
	}
	a := address{original: raw, query: u.RawQuery, display: (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).String()}
	switch {
	case u.User != nil:
		return a, errors.New("the URL contains a user name or password; " +
			"credentials come from the environment or from the provider's standard configuration")
	case !slices.Contains(Schemes, u.Scheme):
		return a, fmt.Errorf("unknown scheme %q: want s3://, gs://, azblob:// or file://", u.Scheme)
	case u.Fragment != "":
		return a, fmt.Errorf("%s: the URL must not have a fragment (#)", a.display)
	case u.Scheme == "file" && (u.Host != "" || !path.IsAbs(u.Path)):
		return a, errors.New("want file:///DIRECTORY with an absolute path")
	case u.Scheme != "file" && (u.Host == "" || strings.Trim(u.Path, "/") != ""):
		return a, fmt.Errorf("want %s://BUCKET; to use part of the bucket, add ?prefix=PATH/", u.Scheme)
	}
	q, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return a, fmt.Errorf("%s: cannot parse the query (after ?)", a.display)
	}
	if prefix := q.Get("prefix"); prefix != "" && !strings.HasSuffix(prefix, "/") {
		return a, fmt.Errorf("%s: prefix %q must end with /", a.display, prefix)
	}
	if u.Scheme == "s3" && !q.Has("response_checksum_validation") {
		// Downloads are verified against their digest anyway, and the driver would log a warning for every response
		// from a store without checksum support.
		q.Set("response_checksum_validation", "when_required")
		u.RawQuery = q.Encode()
	}
	if u.Scheme == "file" {
		a.isDir = true
		// The temporary directory may be on another disk, and blobs need no metadata besides their name.
		q.Set("no_tmp_dir", "true")
		q.Set("metadata", "skip")
		u.RawQuery = q.Encode()
	}
	a.driverURL = u.String()
	return a, nil
}

// redact removes the URL's query from a driver error.
func (a address) redact(err error) error {
	text := err.Error()
	for _, rule := range []struct{ old, replacement string }{{a.original, a.display}, {a.driverURL, a.display}, {a.query, "…"}} {
		if rule.old != "" {
			text = strings.ReplaceAll(text, rule.old, rule.replacement)
		}
	}
	return redactedError{text, err}
}

// redactedError wraps an error and replaces its message.
type redactedError struct {
	text string
	err  error
}

func (e redactedError) Error() string { return e.text }

func (e redactedError) Unwrap() error { return e.err }

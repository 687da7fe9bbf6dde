package engineclient

// This file removes values that the client cannot decode from the engine's responses. The client parses addresses and
// ports, and one invalid value fails the whole call. Engines do send such values: Docker 20.10 reports an IPv6 gateway
// with a prefix length, Podman reports "<nil>" for a missing one, and an image can expose "8000-8010/tcp".

import (
	"bytes"
	"encoding"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"net/netip"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/system"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// repairs has the routes whose responses contain addresses or ports, with the type that the client decodes.
var repairs = []struct {
	route  *lazyregexp.Regexp
	repair func(body []byte) []byte
}{
	{lazyregexp.New(`/v[0-9.]+/containers/json$`), repair[[]container.Summary]},
	{lazyregexp.New(`/v[0-9.]+/containers/[^/]+/json$`), repair[container.InspectResponse]},
	{lazyregexp.New(`/v[0-9.]+/networks$`), repair[[]network.Summary]},
	{lazyregexp.New(`/v[0-9.]+/networks/[^/]+$`), repair[network.Inspect]},
	{lazyregexp.New(`/v[0-9.]+/info$`), repair[system.Info]},
}

// lenientTransport repairs the responses of those routes.
type lenientTransport struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t lenientTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := t.next.RoundTrip(req)
	if errors.Is(err, fs.ErrNotExist) {
		// The client would wrap this error, and a missing socket would look like a missing file in a container.
		return nil, errors.New(err.Error())
	}
	if err != nil || req.Method != http.MethodGet || resp.StatusCode != http.StatusOK {
		return resp, err
	}

	for _, r := range repairs {
		if !r.route.MatchString(req.URL.Path) {
			continue
		}

		body, err := io.ReadAll(resp.Body)
		if err := errors.Join(err, resp.Body.Close()); err != nil {
			return nil, err
		}

		body = r.repair(body)
		resp.Body = io.NopCloser(bytes.NewReader(body))
		resp.ContentLength = int64(len(body))
	}
	return resp, nil
}

// repair returns the JSON of a T with zero values in place of its invalid addresses and ports. If there are none, or if
// body has another fault, it returns body unchanged.
func repair[T any](body []byte) []byte {
	var invalid bool
	lenient := jsonv2.WithUnmarshalers(jsonv2.JoinUnmarshalers(
		zeroIfInvalid[netip.Addr](&invalid),
		zeroIfInvalid[netip.Prefix](&invalid),
		zeroIfInvalid[network.HardwareAddr](&invalid),
		zeroIfInvalid[network.Port](&invalid),
	))

	var value T
	if err := jsonv2.Unmarshal(body, &value, json.DefaultOptionsV1(), lenient); err != nil || !invalid {
		return body
	}

	repaired, err := json.Marshal(value)
	if err != nil {
		return body
	}
	return repaired
}

// textValue is a pointer to a T that is parsed from text.
type textValue[T any] interface {
	*T
	encoding.TextUnmarshaler
}

// zeroIfInvalid returns a decoder of T that sets *invalid instead of failing.
func zeroIfInvalid[T any, P textValue[T]](invalid *bool) *jsonv2.Unmarshalers {
	return jsonv2.UnmarshalFunc(func(text []byte, value P) error {
		if json.Unmarshal(text, value) != nil {
			var zero T
			*value = zero
			*invalid = true
		}
		return nil
	})
}

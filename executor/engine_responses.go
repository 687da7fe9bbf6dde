package executor

// This file removes values that the client cannot decode from the engine's responses. The client parses addresses and
// ports, and one invalid value fails the whole call.

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"net/netip"

	"github.com/moby/moby/api/types/network"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

var (
	networksRoute  = lazyregexp.New(`/v[0-9.]+/networks(/[^/]+)?$`)
	containerRoute = lazyregexp.New(`/v[0-9.]+/containers/[^/]+/json$`)
)

// lenientTransport edits the descriptions of networks and containers.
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

	var edit jsonEdit
	switch {
	case networksRoute.MatchString(req.URL.Path):
		edit = eachElement(member("IPAM", member("Config", eachElement(keepOnlySubnet))))
	case containerRoute.MatchString(req.URL.Path):
		edit = dropContainerPorts
	default:
		return resp, nil
	}

	body, err := io.ReadAll(resp.Body)
	if err := errors.Join(err, resp.Body.Close()); err != nil {
		return nil, err
	}

	body = edit(body)
	resp.Body = io.NopCloser(bytes.NewReader(body))
	resp.ContentLength = int64(len(body))
	return resp, nil
}

// jsonEdit returns a changed JSON value. If the value is invalid or has an unexpected type, it returns it unchanged.
type jsonEdit func(json.RawMessage) json.RawMessage

// member returns an edit of one member of an object.
func member(name string, edit jsonEdit) jsonEdit {
	return func(value json.RawMessage) json.RawMessage {
		var object map[string]json.RawMessage
		if json.Unmarshal(value, &object) != nil || object[name] == nil {
			return value
		}

		edited := edit(object[name])
		if bytes.Equal(edited, object[name]) {
			return value
		}

		object[name] = edited
		value, _ = json.Marshal(object) // valid JSON always encodes
		return value
	}
}

// eachElement returns an edit of each element of an array. It edits a value that is not an array as one element.
func eachElement(edit jsonEdit) jsonEdit {
	return func(value json.RawMessage) json.RawMessage {
		var elements []json.RawMessage
		if json.Unmarshal(value, &elements) != nil {
			return edit(value)
		}

		for i, element := range elements {
			elements[i] = edit(element)
		}
		value, _ = json.Marshal(elements) // valid JSON always encodes
		return value
	}
}

// keepOnlySubnet reduces an address range of a network to its subnet, if that is valid. The executor reads nothing else
// from it, and Docker 20.10 reports an IPv6 gateway with a prefix length.
func keepOnlySubnet(value json.RawMessage) json.RawMessage {
	var config struct{ Subnet string }
	if json.Unmarshal(value, &config) != nil {
		return value
	}

	subnet, _ := netip.ParsePrefix(config.Subnet)               // the zero value means no subnet
	value, _ = json.Marshal(network.IPAMConfig{Subnet: subnet}) // a prefix always encodes
	return value
}

// dropContainerPorts removes the invalid ports from the description of a container.
func dropContainerPorts(value json.RawMessage) json.RawMessage {
	value = member("Config", member("ExposedPorts", dropInvalidPorts))(value)
	return member("NetworkSettings", member("Ports", dropInvalidPorts))(value)
}

// dropInvalidPorts removes keys such as "8000-8010/tcp", which a container can inherit from its image.
func dropInvalidPorts(value json.RawMessage) json.RawMessage {
	var ports map[string]json.RawMessage
	if json.Unmarshal(value, &ports) != nil {
		return value
	}

	maps.DeleteFunc(ports, func(port string, _ json.RawMessage) bool {
		_, err := network.ParsePort(port)
		return err != nil
	})
	value, _ = json.Marshal(ports) // valid JSON always encodes
	return value
}

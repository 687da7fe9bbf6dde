package gitproto

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/internal/lib/backoff"
)

// The tests of package checkout run this client against git. These cover responses that git does not send.

// respondWith is a transport that returns the body from its function.
type respondWith func(*http.Request) io.Reader

func (f respondWith) RoundTrip(r *http.Request) (*http.Response, error) {
	header := http.Header{"Content-Type": {mediaTypePrefix + "result"}}
	if r.Method == http.MethodGet {
		header.Set("Content-Type", mediaTypePrefix+"advertisement")
	}
	return &http.Response{StatusCode: http.StatusOK, Header: header, Body: io.NopCloser(f(r))}, nil
}

func remoteWith(body respondWith) Remote {
	return Remote{Client: &http.Client{Transport: body}, URL: "http://forge.test/a", Hash: "sha1", StallTimeout: time.Minute}
}

func remoteSending(body string) Remote {
	return remoteWith(func(*http.Request) io.Reader { return strings.NewReader(body) })
}

func packets(payloads ...string) (text string) {
	for _, p := range payloads {
		text += fmt.Sprintf("%04x%s", len(p)+lengthSize, p)
	}
	return text
}

func TestDiscover(t *testing.T) {
	service, v2 := packets("# service=git-upload-pack\n")+flushPacket, packets("version 2\n", "ls-refs\n")+flushPacket
	for body, want := range map[string]bool{
		v2: true, service + v2: true, service + packets("aa HEAD\x00thin-pack\n") + flushPacket: false, service: false, v2[:14]: false,
	} {
		if err := remoteSending(body).Discover(t.Context()); (err == nil) != want {
			t.Errorf("%q gives %v", body, err)
		}
	}
}

// An incomplete listing must be an error, because the caller deletes the refs that it lacks.
func TestListRefsRejectsIncompleteListings(t *testing.T) {
	listing := packets("aa refs/heads/a\n", "bb refs/tags/b peeled:cc\n") + flushPacket
	refs, err := remoteSending(listing).ListRefs(t.Context(), len(listing))
	if got := fmt.Sprint(refs, err); got != "[{refs/heads/a aa} {refs/tags/b bb}] <nil>" {
		t.Errorf("got %s", got)
	}
	bad := []string{"0003", "zzzz", packets("ERR denied") + flushPacket, packets("NAK\n") + flushPacket, listing[:20] + listing[:20] + listing}
	for n := range len(listing) {
		bad = append(bad, listing[:n])
	}
	for _, body := range bad {
		if refs, err := remoteSending(body).ListRefs(t.Context(), len(listing)); err == nil {
			t.Errorf("%q gives %v and no error", body, refs)
		}
	}
}

func fetchPack(t *testing.T, r Remote) (string, error) {
	response, err := r.Fetch(t.Context(), FetchRequest{})
	if err != nil || response.Pack == nil {
		return "", err
	}
	defer response.Pack.Close()
	pack, err := io.ReadAll(response.Pack)
	return string(pack), err
}

func TestFetchReadsBands(t *testing.T) {
	largest := strings.Repeat("x", 0xffff-lengthSize-1)
	start := packets("acknowledgments\n", "ready\n") + delimiterPacket + packets("packfile\n", "\x01", "\x02progress", "\x01a")
	if pack, err := fetchPack(t, remoteSending(start+packets("", "\x01"+largest)+flushPacket)); pack != "a"+largest || err != nil {
		t.Errorf("got %d bytes and %v", len(pack), err)
	}
	for _, body := range []string{start, start + packets("\x03fatal") + flushPacket, packets("shallow-info\n") + delimiterPacket} {
		if _, err := fetchPack(t, remoteSending(body)); err == nil {
			t.Errorf("%q gives no error", body)
		}
	}
}

func TestStalledResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := remoteWith(func(req *http.Request) io.Reader {
			body, server := io.Pipe()
			go func() {
				_, _ = io.WriteString(server, packets("packfile\n"))
				for range 3 { // slow, but within the timeout
					<-time.After(50 * time.Second)
					_, _ = io.WriteString(server, packets("\x01a"))
				}
				<-req.Context().Done()
				server.CloseWithError(context.Cause(req.Context()))
			}()
			return body
		})
		if pack, err := fetchPack(t, r); pack != "aaa" || !errors.Is(err, errStalled) {
			t.Errorf("got %q and %v, want three bytes and a stall", pack, err)
		}
	})
}

func TestSlowResponse(t *testing.T) {
	for packet, want := range map[string]error{"\x01": errStalled, "\x01" + strings.Repeat("a", 100): nil} {
		synctest.Test(t, func(t *testing.T) {
			r := remoteWith(func(req *http.Request) io.Reader {
				body, server := io.Pipe()
				context.AfterFunc(req.Context(), func() { server.CloseWithError(context.Cause(req.Context())) })
				go func() {
					_, _ = io.WriteString(server, packets("packfile\n"))
					for range 100 {
						if !backoff.Sleep(req.Context(), 7*time.Second) {
							return
						}
						_, _ = io.WriteString(server, packets(packet))
					}
					_, _ = io.WriteString(server, flushPacket)
					_ = server.Close()
				}()
				return body
			})
			r.MinProgress = 500
			if _, err := fetchPack(t, r); !errors.Is(err, want) {
				t.Errorf("with packets of %d bytes: got %v, want %v", len(packet), err, want)
			}
		})
	}
}

func FuzzResponse(f *testing.F) {
	f.Add(packets("acknowledgments\n", "ACK aa\n", "ready\n") + delimiterPacket + packets("packfile\n", "\x01PACK") + flushPacket)
	f.Add(packets("aa refs/heads/a\n") + flushPacket)
	f.Fuzz(func(t *testing.T, body string) {
		if pack, err := fetchPack(t, remoteSending(body)); len(pack) > len(body) || err == nil && !strings.Contains(body, "000") {
			t.Errorf("got the pack %q and %v", pack, err)
		}
		if refs, err := remoteSending(body).ListRefs(t.Context(), 1<<20); err == nil && !strings.Contains(body, "000") {
			t.Errorf("got %v from a response without an end", refs)
		}
	})
}

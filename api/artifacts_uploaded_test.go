package api_test

import (
	"bytes"
	"errors"
	"io"
	"net/url"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/fsm"
)

// The name of an uploaded artifact can have spaces and commas, and its archive can contain a deleted artifact.
func TestUploadedArtifacts(t *testing.T) {
	w := newWorld(t, nil, "a")
	n, id := w.Nodes["a"], job(w.Build("dist"), 1)
	const name = "dist (linux, arm)"
	var packed bytes.Buffer
	err := archive.Write(&packed, archive.Limits{}, func(add func(archive.Entry, io.Reader) error) error {
		return errors.Join(add(archive.Entry{Path: name + "/app", Subsets: "dist (linux/ arm)"}, strings.NewReader("")),
			add(archive.Entry{Path: "deleted/key", Subsets: "deleted"}, strings.NewReader("")))
	})
	digest, size, putErr := n.Blobs.Put(t.Context(), &packed, 1<<20)
	if err := errors.Join(err, putErr); err != nil {
		t.Fatal(err)
	}
	w.Assign(id, "a")
	w.Finish(id, fsm.Outcome{Status: fsm.Passed, Artifacts: &fsm.Artifacts{
		Archive: fsm.Blob{Digest: digest, Size: size, Holders: []fsm.NodeID{"a"}},
		Named:   []fsm.NamedArtifact{{Name: name, Files: 1, ID: 1}},
	}})
	for _, query := range []string{"", "?name=" + url.QueryEscape(name)} {
		var list api.ArtifactList
		n.Call("GET", "/api/v1/jobs/1.1/artifacts"+query, "").Want(200).Decode(&list)
		body := n.Call("GET", "/api/v1/jobs/1.1/artifacts/archive"+query, "").Want(200).Body
		sum, err := archive.List(t.Context(), strings.NewReader(body), archive.Limits{})
		if len(list.Files) != 1 || list.Files[0].Path != name+"/app" || sum.Files != 1 {
			t.Errorf("%q: the list has %v, and the archive %v, %v", query, list.Files, sum.Entries, err)
		}
	}
	n.Call("GET", "/api/v1/jobs/1.1/artifacts/file?path="+url.QueryEscape(name+"/app"), "").Want(200)
	n.Call("GET", "/api/v1/jobs/1.1/artifacts/file?path=deleted/key", "").WantProblem(404, api.CodeNotFound)
}

func TestOnlyTheSelectedUploadsAreRead(t *testing.T) {
	w := newWorld(t, nil, "a")
	n, id := w.Nodes["a"], job(w.Build("dist"), 1)

	var uploads []*io.SectionReader
	for _, name := range []string{"a", "deleted", "b"} {
		var packed bytes.Buffer
		err := archive.Write(&packed, archive.Limits{}, func(add func(archive.Entry, io.Reader) error) error {
			return add(archive.Entry{Path: name + "/x", Subsets: name}, strings.NewReader(""))
		})
		if err != nil {
			t.Fatal(err)
		}
		uploads = append(uploads, io.NewSectionReader(bytes.NewReader(packed.Bytes()), 0, int64(packed.Len())))
	}

	var joined bytes.Buffer
	lengths, err := archive.Join(t.Context(), &joined, uploads, archive.Limits{}, func(int, archive.Entry) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	clear(joined.Bytes()[lengths[0]:][:lengths[1]]) // reading it would fail
	digest, size, err := n.Blobs.Put(t.Context(), &joined, 1<<20)
	if err != nil {
		t.Fatal(err)
	}

	w.Assign(id, "a")
	w.Finish(id, fsm.Outcome{Status: fsm.Passed, Artifacts: &fsm.Artifacts{
		Archive: fsm.Blob{Digest: digest, Size: size, Holders: []fsm.NodeID{"a"}},
		Named: []fsm.NamedArtifact{
			{Name: "a", Files: 1, ID: 1, Length: lengths[0]},
			{Name: "b", Files: 1, ID: 3, Offset: lengths[0] + lengths[1], Length: lengths[2]},
		},
	}})

	for query, want := range map[string]int{"": 2, "?name=b": 1} {
		var list api.ArtifactList
		n.Call("GET", "/api/v1/jobs/1.1/artifacts"+query, "").Want(200).Decode(&list)
		body := n.Call("GET", "/api/v1/jobs/1.1/artifacts/archive"+query, "").Want(200).Body
		sum, err := archive.List(t.Context(), strings.NewReader(body), archive.Limits{})
		if len(list.Files) != want || sum.Files != want || sum.Entries[want-1].Path != "b/x" {
			t.Errorf("%q: the list has %v, and the archive %v, %v", query, list.Files, sum.Entries, err)
		}
	}
	n.Call("GET", "/api/v1/jobs/1.1/artifacts/file?path=b/x", "").Want(200)
}

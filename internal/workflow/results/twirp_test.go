package results

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"pgregory.net/rapid"

	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

// The tests do not use the generated types, so they check the numbers in results.proto.

func textField(number protowire.Number, text string) string {
	return string(protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), text))
}

func intField(number protowire.Number, value int) string {
	return string(protowire.AppendVarint(protowire.AppendTag(nil, number, protowire.VarintType), uint64(value)))
}

// decodeFields returns the fields of a message by number, with integers in decimal.
func decodeFields(message string) map[protowire.Number]string {
	fields := make(map[protowire.Number]string)
	for data := []byte(message); len(data) > 0; {
		number, kind, length := protowire.ConsumeField(data)
		if length < 0 {
			return nil
		}

		value := data[protowire.SizeTag(number):length]
		data = data[length:]
		if kind == protowire.VarintType {
			n, _ := protowire.ConsumeVarint(value)
			fields[number] = strconv.FormatUint(n, 10)
		} else {
			fields[number], _ = protowire.ConsumeString(value)
		}
	}
	return fields
}

func (j *job) protobuf(status int, method, body string) map[protowire.Number]string {
	j.t.Helper()
	r := j.do(status, "POST", "twirp/github.actions.results.api.v1."+method, body, "Content-Type", "application/protobuf")

	want := "application/protobuf"
	if status != 200 {
		want = "application/json"
	}
	if got := r.header.Get("Content-Type"); got != want {
		j.t.Fatalf("%s: got %s, want %s", method, got, want)
	}
	return decodeFields(r.body)
}

// download-artifact rejects a time whose fraction has one or two digits.
func TestClientsReadEveryListedArtifact(t *testing.T) {
	readable := regexp.MustCompile(`^[\d-]{10}T[\d:]{8}(\.\d{3,9})?Z$`)
	rapid.Check(t, func(rt *rapid.T) {
		unit := rapid.SampledFrom([]int{1, 10, 100, 1000}).Draw(rt, "unit")
		millis := rapid.IntRange(1000, 1<<41).Draw(rt, "milliseconds") / unit * unit
		const seqBits = 12 // see channel.NextID
		id := millis<<seqBits | rapid.IntRange(0, 1<<seqBits-1).Draw(rt, "job")
		a := channel.Artifact{
			ID: uint64(id), Name: rapid.StringN(1, 40, -1).Draw(rt, "name"), Bytes: rapid.Int64Min(1).Draw(rt, "size"),
		}
		created := time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC).Add(time.Duration(millis) * time.Millisecond)

		node := &channel.Client{In: t.TempDir()}
		must(t, channel.WriteJSON(node.In, channel.ManifestFile, []channel.Artifact{a, {ID: 1, Name: a.Name + "2"}}))
		server, err := Start(t.Context(), Config{Node: node, Mask: func(...string) {}})
		must(t, err)
		defer server.Close()
		j := &job{Server: server, t: t}

		filter := rapid.SampledFrom([]string{`{"id_filter":"%d"}`, `{"id_filter":%d,"new":[1]}`, `{"idFilter":"%d"}`})
		body := j.twirp(200, "ArtifactService/ListArtifacts", fmt.Sprintf(filter.Draw(rt, "filter"), id)).body
		var list struct{ Artifacts []map[string]string }
		if err := json.Unmarshal([]byte(body), &list); err != nil || len(list.Artifacts) != 1 {
			rt.Fatalf("got %s, %v", body, err)
		}

		text := list.Artifacts[0]
		parsed, _ := time.Parse(time.RFC3339, text["created_at"])
		if !readable.MatchString(text["created_at"]) || !parsed.Equal(created) {
			rt.Errorf("%v is listed as %s", created, text["created_at"])
		}

		binary := decodeFields(j.protobuf(200, "ArtifactService/ListArtifacts", textField(4, intField(1, id)))[1])
		want := [3]string{strconv.Itoa(id), a.Name, strconv.FormatInt(a.Bytes, 10)}
		if got := [3]string{text["database_id"], text["name"], text["size"]}; got != want {
			rt.Errorf("JSON has %q, want %q", got, want)
		}
		if got := [3]string{binary[3], binary[4], binary[5]}; got != want {
			rt.Errorf("protobuf has %q, want %q", got, want)
		}
		if seconds := decodeFields(binary[6])[1]; seconds != strconv.FormatInt(created.Unix(), 10) {
			rt.Errorf("%v is listed as second %s", created, seconds)
		}
	})
}

func TestArtifactsInProtobuf(t *testing.T) {
	j := startJob(t, Config{})
	name := textField(1, "run") + textField(2, "job") + textField(3, "a.txt")
	expiry := textField(4, intField(1, int(time.Now().Add(48*time.Hour).Unix())))
	create := name + expiry + intField(5, 7) + textField(6, textField(1, "text/plain"))

	j.do(201, "PUT", j.protobuf(200, createArtifact, create)[2], "text")
	j.protobuf(400, "ArtifactService/FinalizeArtifact", name+intField(4, 4)+textField(5, textField(1, "sha256:0")))

	j.do(201, "PUT", j.protobuf(200, createArtifact, create)[2], "text")
	id := j.protobuf(200, "ArtifactService/FinalizeArtifact", name+intField(4, 4))[2]
	if a := j.manifest().Uploaded[0]; a.Retention != 48*time.Hour || strconv.FormatUint(a.ID, 10) != id {
		t.Errorf("artifact %s is %+v", id, a)
	}

	if got := j.do(200, "GET", j.protobuf(200, "ArtifactService/GetSignedArtifactURL", name)[1], "").body; got != "text" {
		t.Errorf("downloaded %q", got)
	}
	if listed := j.protobuf(200, "ArtifactService/ListArtifacts", textField(3, textField(1, "b"))); len(listed) > 0 {
		t.Errorf("another name lists %v", listed)
	}
	if deleted := j.protobuf(200, "ArtifactService/DeleteArtifact", name); deleted[1] != "1" || deleted[2] != id {
		t.Errorf("deleted %v, want %s", deleted, id)
	}
	j.protobuf(400, createArtifact, "\xff")
}

// saveCache sends the requests with which sccache saves an entry.
func (j *job) saveCache(key, version, content string) {
	j.t.Helper()
	j.do(201, "PUT", j.protobuf(200, createEntry, textField(2, key)+textField(3, version))[2], content)

	saved := j.protobuf(200, finalizeEntry, textField(2, key)+intField(3, len(content))+textField(4, version))
	if saved[1] != "1" {
		j.t.Errorf("%s was not saved: %v", key, saved)
	}
}

func (j *job) cacheURL(key, version string) string {
	j.t.Helper()
	return j.protobuf(200, getEntry, textField(2, key)+textField(4, version))[2]
}

func TestCachesAreTheSameInBothEncodings(t *testing.T) {
	j := startJob(t, Config{}).startNode()
	count := 0
	rapid.Check(t, func(rt *rapid.T) {
		count++
		key := "sccache/" + rapid.StringMatching(`[^,\x00]{0,200}`).Draw(rt, "key")
		version := rapid.SampledFrom([]string{"sccache-v", ""}).Draw(rt, "version") + strconv.Itoa(count)
		content := string(rapid.SliceOfN(rapid.Byte(), 1, 1000).Draw(rt, "content"))
		from := rapid.IntRange(0, len(content)-1).Draw(rt, "from")
		to := rapid.IntRange(from, len(content)-1).Draw(rt, "to")

		j.saveCache(key, version, content)
		query, err := json.Marshal(cacheName{key, version})
		must(t, err)
		j.twirp(409, createEntry, string(query))

		hit := j.twirp(200, getEntry, string(query))
		whole := j.do(200, "GET", hit.field("signed_download_url"), "").body
		part := j.do(206, "GET", j.cacheURL(key, version), "", "Range", fmt.Sprintf("bytes=%d-%d", from, to)).body
		if hit.field("matched_key") != key || whole != content || part != content[from:to+1] {
			rt.Errorf("%s has %q, and the range has %q", hit.body, whole, part)
		}
	})
}

// Package channel connects the supervisor of a job with its node while the job runs. The supervisor writes
// numbered requests into the attempt's output directory. The node handles them in order, and writes the responses into
// the input directory. Artifacts are listed in a manifest, which the node reads when the job has ended.
//
// Invariant: the channel consists of files that appear only when they are complete, so a restart of the node loses no
// request. A request has no path and no scope, because the job can write any request.
//
// Start reading at Request. Client is the supervisor's side, and runner/workflow_channel.go is the node's.
package channel

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Limits for one attempt.
const (
	MaxRequests    = 10_000
	MaxRequestSize = 64 << 10 // bytes
	MaxCaches      = 100      // saved caches
	MaxPacks       = 200      // saved packs and indexes of the build cache
	MaxKeys        = 10       // in one lookup
	MaxKeyLength   = 512      // characters
)

// Op is the operation of a request.
type Op string

// The operations.
const (
	// RestoreCache stages the cache that matches Key or RestoreKeys, by GitHub's rules.
	RestoreCache Op = "restore_cache"
	// CheckCache reports whether the scope that the job writes has Key.
	CheckCache Op = "check_cache"
	// SaveCache stores the request's UploadFile under Key.
	SaveCache Op = "save_cache"
	// FetchArtifact stages an archive with only Artifact.
	FetchArtifact Op = "fetch_artifact"
	// CallAPI passes API to the leader.
	CallAPI Op = "call_api"
	// FetchRoots stages the root certificates of the node's host.
	FetchRoots Op = "fetch_roots"
	// OpenTree returns the unpacked form of a staged cache, and MountView mounts an overlay for such trees.
	OpenTree  Op = "open_tree"
	MountView Op = "mount_view"

	// The operations of the build cache, for which Key is the ID of a pack or an index. FetchIndexes stages the indexes
	// that the job reads, and FetchPack one pack. The others change only the scope that the job writes.
	FetchIndexes Op = "fetch_indexes"
	FetchPack    Op = "fetch_pack"
	SaveIndex    Op = "save_index"
	SavePack     Op = "save_pack"
	DeleteIndex  Op = "delete_index"
	DeletePack   Op = "delete_pack"
)

// Writes reports whether the operation changes a cache. The node performs those also after the job has ended.
func (o Op) Writes() bool {
	return slices.Contains([]Op{SaveCache, SaveIndex, SavePack, DeleteIndex, DeletePack}, o)
}

// Request is a request of the supervisor.
type Request struct {
	Op          Op       `json:"op"`
	Key         string   `json:"key,omitempty"`
	RestoreKeys []string `json:"restore_keys,omitempty"`
	// Version separates caches that have the same key. Clients derive it from the paths and the compression.
	Version string `json:"version,omitempty"`
	// Tools selects the tool cache. Its keys match only exactly, and saving replaces an entry.
	Tools bool `json:"tools,omitempty"`
	// Layers selects the layer caches, with the same rules. Only a job with a builder may use them.
	Layers   bool   `json:"layers,omitempty"`
	Artifact uint64 `json:"artifact,omitempty"`

	API  APIRequest  `json:"api,omitzero"`
	View ViewRequest `json:"view,omitzero"`
}

// CheckKeys returns an error if a cache's keys are invalid.
func (r Request) CheckKeys() error {
	if len(r.RestoreKeys) >= MaxKeys {
		return fmt.Errorf("a lookup has more than %d keys; remove some restore keys", MaxKeys)
	}
	if r.Key == "" {
		return errors.New("the cache key is empty; set it")
	}
	for _, key := range append([]string{r.Key}, r.RestoreKeys...) {
		if utf8.RuneCountInString(key) > MaxKeyLength || !utf8.ValidString(key) || strings.ContainsAny(key, ",\x00") {
			return fmt.Errorf("a cache key is invalid; use at most %d characters and no comma", MaxKeyLength)
		}
	}
	return nil
}

// Response is the node's response to a request.
type Response struct {
	Found bool   `json:"found,omitempty"`
	Key   string `json:"key,omitempty"`  // of the cache that matched
	File  string `json:"file,omitempty"` // the staged archive, in the input directory
	Error string `json:"error,omitempty"`

	Indexes []Index     `json:"indexes,omitempty"` // the most specific one first
	API     APIResponse `json:"api,omitzero"`
	Tree    Tree        `json:"tree,omitzero"`
	// Refusal is the reason why MountView has mounted nothing. The workspace then has all of its files.
	Refusal string `json:"refusal,omitempty"`
}

// Index is a staged index of the build cache.
type Index struct {
	ID   string `json:"id"`
	File string `json:"file"` // in the input directory
	// SameJob is true if a job of the same name has saved it. Own is true if it is also in the scope that the job writes.
	SameJob bool `json:"same_job,omitempty"`
	Own     bool `json:"own,omitempty"`
}

// HeartbeatFile is in the input directory. The node replaces it every second while it handles a request.
const HeartbeatFile = "heartbeat"

// RequestFile returns the name in the output directory of request n. The first is 1.
func RequestFile(n int) string { return "request-" + strconv.Itoa(n) + ".json" }

// UploadFile returns the name in the output directory of the archive that request n saves.
func UploadFile(n int) string { return "upload-" + strconv.Itoa(n) }

// ResponseFile returns the name in the input directory of the response to request n.
func ResponseFile(n int) string { return "response-" + strconv.Itoa(n) + ".json" }

// WriteJSON creates or replaces a file that the other side reads. It is not synced, because a job does not survive a
// crash of its host.
func WriteJSON[T any](dir, name string, value T) error {
	f, err := os.CreateTemp(dir, "tmp-")
	if err != nil {
		return err
	}
	if err = errors.Join(json.NewEncoder(f).Encode(value), f.Close()); err == nil {
		err = Publish(f.Name(), filepath.Join(dir, name))
	}
	if err != nil {
		_ = os.Remove(f.Name()) // or else with the attempt's directory
	}
	return err
}

// ReadJSON reads a file that the node has written.
func ReadJSON[T any](dir, name string) (value T, err error) {
	data, err := os.ReadFile(filepath.Join(dir, name))
	if err == nil {
		err = json.Unmarshal(data, &value)
	}
	return value, err
}

// Publish renames a complete file, and makes it readable for the other side, which may be another user.
func Publish(from, to string) error {
	if err := os.Chmod(from, 0o644); err != nil {
		return err
	}
	return os.Rename(from, to)
}

func isPrintable(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl)
}

package channel

import (
	"encoding/json"
	"fmt"
)

// MaxAPICalls limits the requests with CallAPI, so that a step that polls leaves enough for the caches.
const MaxAPICalls = MaxRequests - 2000

// APIRequest is a step's request to GitHub's REST API, below /repos/OWNER/REPO/actions/ of the job's repository. The job
// can write any value, so no access depends on one.
type APIRequest struct {
	Method string `json:"method"`
	Path   string `json:"path"` // without that prefix
	Query  string `json:"query,omitempty"`
	Body   []byte `json:"body,omitempty"`
	// HasSecret is true if Body was left out because an input contains a secret.
	HasSecret bool `json:"has_secret,omitempty"`

	// URL is the forge's URL of that prefix, for the links in the response.
	URL   string `json:"url"`
	RunID uint64 `json:"run_id"` // github.run_id
	// Build is the build in which an earlier response has listed the artifact of Path, or 0.
	Build uint64 `json:"build,omitempty"`
	// Pending has the job's changes to the artifacts so far. The node sets it.
	Pending Manifest `json:"pending,omitzero"`
}

// APIResponse is the response to an APIRequest.
type APIResponse struct {
	// Status is 0 if the request concerns the forge's own runs. Path then replaces that of the request, unless it is empty.
	Status int    `json:"status,omitempty"`
	Path   string `json:"path,omitempty"`

	Body   json.RawMessage `json:"body,omitempty"`
	Link   string          `json:"link,omitempty"`   // the header for pagination
	Notice string          `json:"notice,omitempty"` // a line for the job's log
	// Builds has the build of each artifact in Body. An artifact's ID is unique only in its build.
	Builds map[uint64]uint64 `json:"builds,omitempty"`
	// Download is the artifact to send. It is in Response.File, unless the job itself has uploaded it.
	Download *Artifact `json:"download,omitempty"`
}

// APIError returns a response with an error in GitHub's form.
func APIError(status int, format string, args ...any) APIResponse {
	body, _ := json.Marshal(map[string]string{"message": fmt.Sprintf(format, args...)}) // strings cannot fail
	return APIResponse{Status: status, Body: body}
}

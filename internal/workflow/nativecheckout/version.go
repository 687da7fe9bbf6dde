package nativecheckout

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// version is the major, minor and patch number of a release of the action. A tag such as v4 has the highest of the rest.
type version [3]int

// newest stands for a branch, and for a commit that is not among the releases.
var newest = version{math.MaxInt, math.MaxInt, math.MaxInt}

// The releases that changed the result of a step.
var (
	// sinceScript fetches one commit by default, checks out a branch, and stores the token.
	sinceScript = version{2, 0, 0}
	// sinceTokenFile stores the token outside the workspace, and not in .git/config.
	sinceTokenFile = version{6, 0, 0}
	// sinceWorktrees makes that token available in linked worktrees.
	sinceWorktrees = version{6, 0, 1}
	// sinceTagObjects keeps the build's annotated tag, and gives all tags to fetch-tags.
	sinceTagObjects = version{6, 0, 2}
)

// laterInputs has the first release of the inputs that earlier ones ignore.
var laterInputs = map[string]version{"sparse-checkout": {3, 5, 3}, "fetch-tags": {3, 6, 0}, "filter": {4, 1, 0}}

func (v version) has(since version) bool { return slices.Compare(v[:], since[:]) >= 0 }

// versionOf returns the version that a step's "uses" names.
func versionOf(uses string) version {
	parsed, _ := jobspec.ParseUses(uses) // the reader has rejected an invalid one
	ref := strings.TrimPrefix(strings.TrimPrefix(parsed.Ref, "refs/tags/"), "releases/")
	if isCommit(ref) {
		ref = releases[strings.ToLower(ref[:releaseKeyLength])]
	}

	v := newest
	number, _, _ := strings.Cut(strings.TrimPrefix(ref, "v"), "-")
	for i, part := range strings.SplitN(number, ".", len(v)) {
		n, err := strconv.Atoi(part)
		if err != nil {
			return newest
		}
		v[i] = n
	}
	return v
}

const releaseKeyLength = 12

// releases has the tags of the action by the start of their commit. It needs only those that differ from newest.
var releases = map[string]string{
	"af513c7a0160": "v1.0.0", "0b496e91ec7a": "v1.1.0", "50fbc622fc4e": "v1.2.0", "722adc63f1aa": "v2.0.0",
	"01aecccf739c": "v2.1.0", "86f86b36ef15": "v2.1.1", "aabbfeb2ce60": "v2.2.0", "b4483adec309": "v2.3.0",
	"28c7f3d2b516": "v2.3.1", "2036a08e25fa": "v2.3.2", "a81bbbf8298c": "v2.3.3", "5a4ac9002d0b": "v2.3.4",
	"1e204e9a9253": "v2.3.5", "ec3a7ce11313": "v2.4.0", "f25a3a9f25bd": "v2.4.1", "7884fcad6b5d": "v2.4.2",
	"e2f20e631ae6": "v2.5.0", "dc323e67f16f": "v2.6.0", "ee0669bd1cc5": "v2.7.0", "0717577d4573": "v2.8.0",
	"a12a3943b4bd": "v3.0.0", "dcd71f646680": "v3.0.1", "2541b1294d27": "v3.0.2", "93ea575cb5d8": "v3.1.0",
	"755da8c3cf11": "v3.2.0", "ac593985615e": "v3.3.0", "24cb90801772": "v3.4.0", "8f4b7f848644": "v3.5.0",
	"83b7061638ee": "v3.5.1", "8e5e7e5ab8b3": "v3.5.2", "c85c95e3d725": "v3.5.3", "f43a0e5ff2bd": "v3.6.0",
	"a37ce9120846": "v3.7.0", "1e31de5234b9": "v4.0.0", "8ade135a41bc": "v4.1.0", "b4ffde65f463": "v4.1.1",
	"9bb56186c3b0": "v4.1.2", "1d96c772d194": "v4.1.3", "0ad4b8fadaa2": "v4.1.4", "44c2b7a8a4ea": "v4.1.5",
	"a5ac7e51b410": "v4.1.6", "692973e3d937": "v4.1.7", "d632683dd7b4": "v4.2.0", "eef61447b9ff": "v4.2.1",
	"11bd71901bbe": "v4.2.2", "08eba0b27e82": "v4.3.0", "34e114876b0b": "v4.3.1", "11d5960a3267": "v4.4.0",
	"08c6903cd8c0": "v5.0.0", "93cb6efe1820": "v5.0.1", "fbc6f3992d24": "v5.1.0", "1af3b93b6815": "v6.0.0",
	"8e8c483db84b": "v6.0.1",
}

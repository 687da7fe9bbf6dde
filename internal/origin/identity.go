package origin

import (
	"errors"
	"fmt"

	"github.com/codepr/narwhal/fsm"
)

// ErrReplaced is returned if the path of a linked repository leads to another ID than the recorded one.
var ErrReplaced = errors.New("is now another repository at the forge")

// CheckID returns ErrReplaced if r is linked, and the forge has reported another ID for its path. An empty ID is
// unknown, and matches any other.
func CheckID(r *fsm.Repo, path, id string) error {
	if r.Link == nil || r.ForgeID == "" || id == "" || id == r.ForgeID {
		return nil
	}
	return fmt.Errorf("%s %w (ID %s, not %s), so nothing is built; set the new URL with "+
		"`narwhal repo set %[5]s --clone-url`, or give that repository the secrets with `narwhal repo set %[5]s --webhook`",
		path, ErrReplaced, id, r.ForgeID, r.Name)
}

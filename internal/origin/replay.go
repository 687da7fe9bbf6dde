package origin

// This file carries the user of a forced replay from the API to the leader. The released interfaces and routes between
// them have only one argument for it, the idempotency key, and earlier releases pass that on unchanged.

import "strings"

const replaySeparator = " by "

// JoinReplayKey adds a user's name to an idempotency key, which has no spaces.
func JoinReplayKey(key, user string) string { return key + replaySeparator + user }

// SplitReplayKey is the inverse of JoinReplayKey. user is empty if the key is from an earlier release.
func SplitReplayKey(joined string) (key, user string) {
	key, user, _ = strings.Cut(joined, replaySeparator)
	return key, user
}

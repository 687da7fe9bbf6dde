package cachekey

// VersionedPrefix starts the results of Versioned.
const VersionedPrefix = "versioned/"

// Versioned returns the index key for a cache that an action saves. Keys of one version have the same prefix, which
// no result of Files has.
func Versioned(version, key string) string {
	return VersionedPrefix + shortHash(version) + "/" + key
}

// Tools returns the index key for the tools that an action has installed.
func Tools(arch, id string) string { return "tools/" + arch + "/" + id }

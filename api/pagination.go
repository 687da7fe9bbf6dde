package api

import (
	"cmp"
	"encoding/base64"
	"net/http"
	"slices"
	"strconv"
)

// PageInput holds the cursor pagination parameters that every list accepts. An item that exists during the whole
// listing appears exactly once, even if other items are added or removed.
type PageInput struct {
	Cursor string `query:"cursor" maxLength:"1024" doc:"The next value from the previous page; omit it for the first page"`
	Limit  int    `query:"limit" minimum:"1" maximum:"200" default:"50"`
}

// number parses the cursor of a list of numbered items. It returns 0 for the first page.
func (in PageInput) number() (uint64, error) {
	if in.Cursor == "" {
		return 0, nil
	}
	n, err := strconv.ParseUint(in.Cursor, 10, 64)
	if err != nil {
		return 0, badCursor()
	}
	return n, nil
}

func badCursor() *Problem {
	return problem(http.StatusUnprocessableEntity, CodeInvalid, "cursor: must be the next value from the previous page")
}

// pageOf sorts all by key and returns the requested page and the next cursor. Keys must be unique.
func pageOf[T any](all []T, in PageInput, key func(T) string) (page []T, next string, err error) {
	after, err := base64.RawURLEncoding.DecodeString(in.Cursor)
	if err != nil {
		return nil, "", badCursor()
	}
	slices.SortFunc(all, func(a, b T) int { return cmp.Compare(key(a), key(b)) })
	from := 0
	if in.Cursor != "" {
		for from < len(all) && key(all[from]) <= string(after) {
			from++
		}
	}
	to := min(from+in.Limit, len(all))
	if to < len(all) {
		next = base64.RawURLEncoding.EncodeToString([]byte(key(all[to-1])))
	}
	return append([]T{}, all[from:to]...), next, nil
}

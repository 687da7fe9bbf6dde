package api

import (
	"cmp"
	"encoding/base64"
	"net/http"
	"slices"
	"strconv"
)

// PageInput is how every list is read: page by page, each from where the one before
// ended. What comes or goes meanwhile is neither told twice nor left out, if it was there
// all the time.
type PageInput struct {
	Cursor string `query:"cursor" maxLength:"1024" doc:"next, of the page before; absent: the first page"`
	Limit  int    `query:"limit" minimum:"1" maximum:"200" default:"50"`
}

// number reads the cursor of a list whose items are numbered; 0 is the first page.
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
	return problem(http.StatusUnprocessableEntity, CodeInvalid, "cursor: want next as the page before had it")
}

// pageOf cuts the caller's page out of a list that is in order of its keys. No two items
// have the same key.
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

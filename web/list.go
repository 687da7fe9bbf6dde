package web

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strings"

	"github.com/codepr/narwhal/api"
)

// listAll reads all pages of an API list. Each response holds the items under the key list, with "_" for "-".
func listAll[T any](p *Pages, r *http.Request, list string, query url.Values) ([]T, error) {
	q := url.Values{"limit": {"200"}}
	maps.Copy(q, query)
	var all []T
	for {
		var page map[string]json.RawMessage
		if _, err := p.api.Do(r, api.Call{Method: http.MethodGet, Path: prefix + "/" + list + "?" + q.Encode()}, &page); err != nil {
			return nil, err
		}
		var items []T
		if err := json.Unmarshal(page[strings.ReplaceAll(list, "-", "_")], &items); err != nil {
			return nil, fmt.Errorf("decode %s list: %w", list, err)
		}
		all = append(all, items...)
		if page["next"] == nil {
			return all, nil
		}
		var next string
		if err := json.Unmarshal(page["next"], &next); err != nil {
			return nil, fmt.Errorf("decode %s list: %w", list, err)
		}
		q.Set("cursor", next)
	}
}

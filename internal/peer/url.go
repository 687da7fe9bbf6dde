package peer

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"strings"
)

// encodeURL puts the fields of request into the wildcards of path and into its query; see Call.InURL.
func encodeURL(path string, request reflect.Value) string {
	query := url.Values{}
	for i := range request.NumField() {
		name, field := request.Type().Field(i).Tag.Get("url"), request.Field(i).Interface()
		if list, ok := field.([]string); ok {
			query[name] = list
		} else if wildcard := "{" + name + "}"; strings.Contains(path, wildcard) {
			path = strings.Replace(path, wildcard, url.PathEscape(fmt.Sprint(field)), 1)
		} else {
			query.Set(name, fmt.Sprint(field))
		}
	}
	return strings.TrimSuffix(path+"?"+query.Encode(), "?")
}

// decodeURL is the inverse of encodeURL. A field whose parameter is missing keeps its zero value.
func decodeURL(r *http.Request, request reflect.Value) error {
	query := r.URL.Query()
	for i := range request.NumField() {
		name, field := request.Type().Field(i).Tag.Get("url"), request.Field(i)
		switch text := cmp.Or(r.PathValue(name), query.Get(name)); {
		case field.Kind() == reflect.Slice:
			field.Set(reflect.ValueOf(query[name]))
		case field.Kind() == reflect.String:
			field.SetString(text)
		case text != "":
			if err := json.Unmarshal([]byte(text), field.Addr().Interface()); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return nil
}

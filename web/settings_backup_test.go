package web_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

func TestBackupPage(t *testing.T) {
	w, admin := adminOnFollower(t)
	const path, form, phrase, token = "/settings/backup", "download-backup", "correct horse battery", apitest.JoinToken
	for _, c := range []struct {
		field, token, phrase, repeat string
		status                       int
	}{
		{"join_token", "", phrase, phrase, 422},
		{"join_token", "another-token", phrase, phrase, 403},
		{"passphrase", token, "too short", "too short", 422},
		{"repeat", token, phrase, phrase + "!", 422},
	} {
		page := admin.post(path, form, "join_token", c.token, "passphrase", c.phrase, "repeat", c.repeat).Want(c.status).Body
		wantText(t, c.field, page, []string{`name="` + c.field + `" required aria-invalid`}, []string{c.phrase, token})
	}

	valid := []string{"join_token", token, "passphrase", phrase, "repeat", phrase}
	resp := admin.post(path, form, valid...).Want(200)
	head, state, _ := strings.Cut(resp.Body, "\n")
	if want := fmt.Sprint(phrase, " ", w.Index); head != want {
		t.Errorf("the backup was encrypted with %q, want %q", head, want)
	}
	if _, _, err := fsm.RestorePrefix(strings.NewReader(state)); err != nil {
		t.Error(err)
	}
	if got := resp.Header.Get("Content-Disposition"); !strings.HasPrefix(got, "attachment;") {
		t.Errorf("Content-Disposition is %q", got)
	}

	admin.withToken(`{"name": "dev", "role": "developer"}`).post(path, form, valid...).Want(403)
	body := url.Values{"form": {form}, "join_token": {token}, "passphrase": {phrase}, "repeat": {phrase}}
	remote := []string{"Sec-Fetch-Site", "same-origin", "Host", "ci.example.org"}
	admin.node.PostForm(admin.cookie, path, body, remote...).Want(404) // plain HTTP has no form
	admin.node.PostForm(admin.cookie, path, body, append(remote, "X-Forwarded-Proto", "https")...).Want(200)
}

func TestFailedBackupAbortsDownload(t *testing.T) {
	_, admin := adminOnFollower(t)
	admin.node.BackupErr = errors.New("some logs are on no reachable node")
	const phrase = "correct horse battery"
	body := url.Values{"form": {"download-backup"}, "join_token": {apitest.JoinToken}, "passphrase": {phrase}, "repeat": {phrase}}
	req, err := http.NewRequestWithContext(t.Context(), "POST", admin.node.Public.URL+"/settings/backup",
		strings.NewReader(body.Encode()))
	if err != nil {
		t.Fatal(err)
	}
	req.Header = http.Header{
		"Cookie": {admin.cookie}, "Sec-Fetch-Site": {"same-origin"}, "Content-Type": {"application/x-www-form-urlencoded"},
	}
	resp, err := apitest.Client.Do(req)
	if err == nil {
		_, err = io.Copy(io.Discard, resp.Body)
		_ = resp.Body.Close()
	}
	if err == nil {
		t.Errorf("the download ended normally, with status %d", resp.StatusCode)
	}
}

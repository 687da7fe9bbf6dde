package web

import (
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/snapshot"
)

func backupPanel(u *userAPI) (*panel, error) {
	pn := &panel{
		ID: "backup", Title: "Backup",
		Intro: "A backup holds the cluster's state, build history and keys, encrypted with a passphrase. " +
			"Anyone who has the file and its passphrase controls the cluster. The download fails if some data is " +
			"only on offline nodes; narwhal snapshot save can save the rest.",
	}
	if !api.IsPrivate(u.request) {
		pn.Empty = "This connection is not encrypted. Open this page over HTTPS or at localhost, " +
			"or run narwhal snapshot save on a node's host."
		return pn, nil
	}
	pn.Form = &form{
		ID: "download-backup", Title: "Download a backup", Button: "Download",
		Fields: []*field{
			{
				Name: "join_token", Kind: passwordField, Label: "Join token", Required: true,
				Help: "It is in the file join-token in each node's data directory. " +
					"An admin token alone does not give access to the keys.",
			},
			{
				Name: "passphrase", Kind: passwordField, Label: "Passphrase", Required: true,
				Help: fmt.Sprintf("At least %d bytes. You need it to restore the backup.", snapshot.MinPassphraseLen),
			},
			{Name: "repeat", Kind: passwordField, Label: "Repeat the passphrase", Required: true},
			{Name: "files", Kind: checkboxesField, Label: "Files", Options: []option{{"yes", "Include logs, artifacts and pushed source"}}},
		},
		submit: func(in values) (outcome, error) { return outcome{Sent: true}, sendBackup(u, in) },
	}
	return pn, nil
}

// sendBackup responds with a backup file. If it returns an error, it has sent nothing.
func sendBackup(u *userAPI, in values) error {
	request := api.BackupRequest{
		JoinToken: in.Get("join_token"), Passphrase: in.Get("passphrase"), WithFiles: in.Get("files") != "",
	}
	switch {
	case len(request.Passphrase) < snapshot.MinPassphraseLen:
		return newProblem(http.StatusUnprocessableEntity, api.CodeInvalid,
			"passphrase: use at least %d bytes", snapshot.MinPassphraseLen)
	case in.Get("repeat") != request.Passphrase:
		return newProblem(http.StatusUnprocessableEntity, api.CodeInvalid, "repeat: the passphrases do not match")
	}
	started := false
	err := u.pages.api.WriteBackup(u.request, request, func() io.Writer {
		started = true
		name := time.Now().UTC().Format("narwhal-20060102-150405.snapshot")
		u.response.Header().Set("Content-Type", "application/octet-stream")
		u.response.Header().Set("Content-Disposition", `attachment; filename="`+name+`"`)
		return u.response
	})
	if err != nil && started {
		u.pages.log.Warn("backup download failed", "error", err)
		panic(http.ErrAbortHandler) // the browser must not keep the partial file
	}
	return err
}

// Command generated builds a commit with a client that was generated from a node's OpenAPI
// document, and exits with status 0 if the build passes.
//
//	generated URL TOKEN REPOSITORY CLONEURL SHA
package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"time"

	"generated/narwhal"
)

func main() {
	if err := run(context.Background(), os.Args[1], os.Args[2], os.Args[3], os.Args[4], os.Args[5]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, url, token, repo, clone, sha string) error {
	authorize := func(_ context.Context, r *http.Request) error {
		r.Header.Set("Authorization", "Bearer "+token)
		return nil
	}
	c, err := narwhal.NewClientWithResponses(url, narwhal.WithRequestEditorFn(authorize))
	if err != nil {
		return err
	}
	key := "generated-" + sha
	created, err := c.CreateBuildWithResponse(ctx, &narwhal.CreateBuildParams{IdempotencyKey: &key},
		narwhal.NewBuild{Repo: repo, CloneUrl: clone, Sha: sha})
	if err != nil {
		return err
	}
	if created.JSON201 == nil {
		return fmt.Errorf("create build: %s: %s", created.Status(), created.Body)
	}
	for {
		b, err := c.ShowBuildWithResponse(ctx, created.JSON201.Id, nil)
		if err != nil {
			return err
		}
		if b.JSON200 == nil {
			return fmt.Errorf("show build: %s: %s", b.Status(), b.Body)
		}
		switch b.JSON200.Status {
		case "passed":
			return nil
		case "queued", "running":
			time.Sleep(50 * time.Millisecond)
		default:
			return fmt.Errorf("build %d is %s", b.JSON200.Id, b.JSON200.Status)
		}
	}
}

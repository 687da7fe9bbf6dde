package forge

import (
	"context"
	"slices"
	"strings"

	gitea "gitea.dev/sdk"
	"github.com/google/go-github/v94/github"
	gitlab "gitlab.com/gitlab-org/api/client-go/v3"
)

// CommentMarker starts narwhal's comment on a pull request. The forges do not display it.
const CommentMarker = "<!-- narwhal results -->"

// Comment is a comment on a pull request.
type Comment struct {
	ID     int64  // 0 for a new comment
	Author string // a login
	Body   string // Markdown
}

// UpdateComment replaces the text of narwhal's comment on a pull request. If there is none, it adds one only if create
// is true. Anyone can copy the marker, so only the comments of the client's own account count.
func UpdateComment(ctx context.Context, c Client, repo string, pull int, text string, create bool) error {
	comments, err := c.Comments(ctx, repo, pull)
	if err != nil {
		return err
	}
	next := Comment{Body: CommentMarker + "\n" + strings.TrimSpace(text)}
	comments = slices.DeleteFunc(comments, func(old Comment) bool { return !strings.HasPrefix(old.Body, CommentMarker) })
	if len(comments) > 0 {
		self, err := authorOf(ctx, c)
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(comments, func(old Comment) bool { return strings.EqualFold(old.Author, self) }); i >= 0 {
			next.ID, create = comments[i].ID, comments[i].Body != next.Body
		}
	}
	if !create {
		return nil
	}
	return c.SaveComment(ctx, repo, pull, next)
}

// authorOf returns the login under which the forge shows a client's comments.
func authorOf(ctx context.Context, c Client) (string, error) {
	user, err := c.User(ctx)
	if _, isApp := c.(App); isApp {
		user.Login += "[bot]"
	}
	return user.Login, err
}

func (g gitHubRepos) Comments(ctx context.Context, repo string, pull int) ([]Comment, error) {
	var all []*github.IssueComment
	err := g.call(ctx, repo, func(api *github.Client, owner, name string) (err error) {
		all, err = gitHubPages(func(page *github.ListOptions) ([]*github.IssueComment, *github.Response, error) {
			return api.Issues.ListComments(ctx, owner, name, pull, &github.IssueListCommentsOptions{ListOptions: *page})
		})
		return err
	})
	return convert(all, func(c *github.IssueComment) Comment {
		return Comment{c.GetID(), c.GetUser().GetLogin(), c.GetBody()}
	}), err
}

func (g gitHubRepos) SaveComment(ctx context.Context, repo string, pull int, c Comment) error {
	return g.call(ctx, repo, func(api *github.Client, owner, name string) (err error) {
		if c.ID == 0 {
			_, _, err = api.Issues.CreateComment(ctx, owner, name, pull, github.IssueCommentRequest{Body: c.Body})
		} else {
			_, _, err = api.Issues.UpdateComment(ctx, owner, name, c.ID, github.IssueCommentRequest{Body: c.Body})
		}
		return err
	})
}

// Comments sends one request, because Gitea does not divide this list into pages.
func (g *giteaClient) Comments(ctx context.Context, repo string, pull int) ([]Comment, error) {
	owner, name, err := splitRepo(repo)
	if err != nil {
		return nil, err
	}
	all, _, err := g.api.Issues.ListIssueComments(ctx, owner, name, int64(pull), gitea.ListIssueCommentOptions{})
	return convert(all, func(c *gitea.Comment) Comment {
		comment := Comment{ID: c.ID, Body: c.Body}
		if c.Poster != nil {
			comment.Author = c.Poster.UserName
		}
		return comment
	}), err
}

func (g *giteaClient) SaveComment(ctx context.Context, repo string, pull int, c Comment) error {
	owner, name, err := splitRepo(repo)
	switch {
	case err != nil:
	case c.ID == 0:
		_, _, err = g.api.Issues.CreateIssueComment(ctx, owner, name, int64(pull),
			gitea.CreateIssueCommentOption{Body: c.Body})
	default:
		_, _, err = g.api.Issues.EditIssueComment(ctx, owner, name, c.ID,
			gitea.EditIssueCommentOption{Body: c.Body})
	}
	return err
}

func (g *gitLab) Comments(ctx context.Context, repo string, pull int) ([]Comment, error) {
	all, err := gitLabPages(func(page gitlab.ListOptions) ([]*gitlab.Note, *gitlab.Response, error) {
		opts := &gitlab.ListMergeRequestNotesOptions{ListOptions: page, Sort: new("asc")}
		return g.api.Notes.ListMergeRequestNotes(repo, int64(pull), opts, gitlab.WithContext(ctx))
	})
	return convert(all, func(n *gitlab.Note) Comment { return Comment{n.ID, n.Author.Username, n.Body} }), err
}

func (g *gitLab) SaveComment(ctx context.Context, repo string, pull int, c Comment) (err error) {
	if c.ID == 0 {
		opts := &gitlab.CreateMergeRequestNoteOptions{Body: &c.Body}
		_, _, err = g.api.Notes.CreateMergeRequestNote(repo, int64(pull), opts, gitlab.WithContext(ctx))
	} else {
		opts := &gitlab.UpdateMergeRequestNoteOptions{Body: &c.Body}
		_, _, err = g.api.Notes.UpdateMergeRequestNote(repo, int64(pull), c.ID, opts, gitlab.WithContext(ctx))
	}
	return err
}

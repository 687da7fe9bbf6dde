package forgetest

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// maxGitHubComment is GitHub's limit in characters, the lowest of the forges.
const maxGitHubComment = 65536

// Comment is a comment on a pull request.
type Comment struct {
	ID           int
	Project      string
	Pull         int
	Author, Body string
	Edits        int
}

// Comments returns the comments on a pull request, oldest first.
func (f *Forge) Comments(project string, pull int) []Comment {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.commentsOn(project, pull)
}

// AddComment stores a comment without sending an event.
func (f *Forge) AddComment(c Comment) {
	f.mu.Lock()
	defer f.mu.Unlock()
	c.ID = len(f.comments) + 1
	f.comments = append(f.comments, c)
}

func (f *Forge) commentsOn(project string, pull int) []Comment {
	return slices.DeleteFunc(slices.Clone(f.comments), func(c Comment) bool { return c.Project != project || c.Pull != pull })
}

func (c *call) commentObject(comment Comment) object {
	if c.Kind == "gitlab" {
		return object{"id": comment.ID, "body": comment.Body, "author": object{"username": comment.Author}}
	}
	return object{"id": comment.ID, "body": comment.Body, "user": c.userObject(comment.Author)}
}

func (c *call) listComments() {
	pull, _ := strconv.Atoi(c.r.PathValue("pull"))
	all := []object{}
	for _, comment := range c.commentsOn(c.project, pull) {
		all = append(all, c.commentObject(comment))
	}
	if c.Kind == "gitlab" && c.r.URL.Query().Get("sort") != "asc" {
		slices.Reverse(all)
	}
	if c.Kind != "gitea" {
		all = c.page(all)
	}
	c.send(http.StatusOK, all)
}

// saveComment adds a comment or edits one. An admin of the repository can edit those of other users too.
func (c *call) saveComment() {
	var in struct{ Body string }
	if !c.decode(&in) {
		return
	}
	id, _ := strconv.Atoi(c.r.PathValue("id"))
	pull, _ := strconv.Atoi(c.r.PathValue("pull"))
	switch {
	case in.Body == "", strings.ContainsRune(in.Body, 0), utf8.RuneCountInString(in.Body) > maxGitHubComment:
		c.fail(http.StatusUnprocessableEntity, "the body is empty, invalid or too long")
	case c.r.Method == http.MethodPost:
		comment := Comment{ID: len(c.comments) + 1, Project: c.project, Pull: pull, Author: c.user.Login, Body: in.Body}
		c.comments = append(c.comments, comment)
		c.send(http.StatusCreated, c.commentObject(comment))
	case id < 1 || id > len(c.comments) || c.comments[id-1].Project != c.project:
		c.notFound()
	default:
		c.comments[id-1].Body = in.Body
		c.comments[id-1].Edits++
		c.send(http.StatusOK, c.commentObject(c.comments[id-1]))
	}
}

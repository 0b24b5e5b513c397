package payload

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/apiary-relay/apiary/pkg/text/jsonvalue"
	"github.com/apiary-relay/apiary/pkg/text/markdown"
)

const (
	maxListedCommits = 10
	// maxExcerptSize limits the quoted body of an issue, comment or release, in bytes.
	maxExcerptSize = 1500
)

// parseGitHub converts any of GitHub's webhook events. Events of one issue, pull request or
// discussion share a thread.
func parseGitHub(event string, root jsonvalue.Value) Message {
	m := Message{Format: GitHub}
	var action, details string
	topic, noun := githubTopic(root)
	if topic.Has("number") {
		// Discussions, issues and pull requests share one sequence of numbers.
		repository := cmp.Or(root.Text("repository.id"), root.Text("repository.full_name"))
		m.Thread = "github:" + repository + "#" + topic.Text("number")
		action, details = describeTopicEvent(event, root, topic, noun)
	} else {
		action, details = describeRepositoryEvent(event, root)
	}
	name := cmp.Or(root.Text("repository.full_name"), root.Text("organization.login"))
	place := markdown.Link(name, root.Text("repository.html_url"))
	actor := cmp.Or(root.Text("sender.login"), root.Text("pusher.name"))
	m.Text = markdown.Join("\n", markdown.Join(": ", place, markdown.Join(" ", markdown.Bold(actor), action)), details)
	return m
}

// githubTopic returns the issue, pull request or discussion that an event is about, if any.
func githubTopic(root jsonvalue.Value) (topic jsonvalue.Value, noun string) {
	switch {
	case root.Has("pull_request"):
		return root.Get("pull_request"), "pull request"
	case root.Has("issue.pull_request"):
		return root.Get("issue"), "pull request"
	case root.Has("issue"):
		return root.Get("issue"), "issue"
	}
	return root.Get("discussion"), "discussion"
}

// topicVerbs holds the actions whose names do not read as verbs.
var topicVerbs = map[string]string{
	"synchronize":            "pushed to",
	"ready_for_review":       "finished the draft of",
	"converted_to_draft":     "returned to draft",
	"review_requested":       "requested a review of",
	"review_request_removed": "withdrew a review request for",
}

var reviewVerbs = map[string]string{"approved": "approved", "changes_requested": "requested changes to"}

func describeTopicEvent(event string, root, topic jsonvalue.Value, noun string) (action, details string) {
	name := root.Text("action")
	verb := cmp.Or(topicVerbs[name], words(name))
	target := topic.Text("html_url")
	switch {
	case root.Has("comment") && name == "created":
		verb = "commented on"
		target = root.Text("comment.html_url")
		details = excerpt(root.Text("comment.body"))
	case root.Has("comment"):
		verb += " a comment on"
	case root.Has("review") && name == "submitted":
		verb = cmp.Or(reviewVerbs[strings.ToLower(root.Text("review.state"))], "reviewed")
		details = excerpt(root.Text("review.body"))
	case strings.HasPrefix(event, "pull_request_review"):
		verb += " a review of"
	case name == "closed" && topic.Text("merged") == "true":
		verb = "merged"
	case name == "opened", name == "created":
		details = excerpt(topic.Text("body"))
	default:
		details = markdown.Code(
			cmp.Or(root.Text("label.name"), root.Text("assignee.login"), root.Text("requested_reviewer.login")))
	}
	return markdown.Join(" ", verb, noun, markdown.Link("#"+topic.Text("number")+" "+topic.Text("title"), target)), details
}

func describeRepositoryEvent(event string, root jsonvalue.Value) (action, details string) {
	subject := root.Get(event)
	switch event {
	case "ping":
		return "connected this webhook", ""
	case "push":
		return describePush(root)
	case "create", "delete":
		return markdown.Join(" ", event+"d", markdown.Plain(root.Text("ref_type")), markdown.Code(root.Text("ref"))), ""
	case "fork":
		return "forked it to " + markdown.Link(root.Text("forkee.full_name"), root.Text("forkee.html_url")), ""
	case "release":
		title := markdown.Link(cmp.Or(subject.Text("name"), subject.Text("tag_name")), subject.Text("html_url"))
		if root.Text("action") == "published" {
			details = excerpt(subject.Text("body"))
		}
		return markdown.Join(" ", words(root.Text("action")), "release", title), details
	case "commit_comment":
		commit := markdown.Link(fmt.Sprintf("%.7s", root.Text("comment.commit_id")), root.Text("comment.html_url"))
		return "commented on commit " + commit, excerpt(root.Text("comment.body"))
	case "status":
		subject = root
	}
	if root.Has("alert") {
		subject = root.Get("alert")
	}
	title := cmp.Or(subject.Text("name"), subject.Text("title"), subject.Text("login"), subject.Text("environment"))
	state := cmp.Or(subject.Text("conclusion"), root.Text("state"),
		root.Text("deployment_status.state"), root.Text("action"))
	return "· " + markdown.Join(" ",
		words(event),
		markdown.Link(cmp.Or(root.Text("context"), title), cmp.Or(subject.Text("html_url"), subject.Text("target_url"))),
		markdown.Code(subject.Text("head_branch")),
		markdown.Bold(strings.ReplaceAll(state, "_", " ")),
	), ""
}

func describePush(root jsonvalue.Value) (action, details string) {
	ref := markdown.Code(strings.TrimPrefix(strings.TrimPrefix(root.Text("ref"), "refs/heads/"), "refs/tags/"))
	commits := root.List("commits")
	verb := "pushed"
	if root.Text("forced") == "true" {
		verb = "force-pushed"
	}
	switch {
	case root.Text("deleted") == "true":
		return "deleted " + ref, ""
	case len(commits) == 0:
		return verb + " " + ref, ""
	}
	lines := jsonvalue.Each(commits[:min(len(commits), maxListedCommits)], func(commit jsonvalue.Value) string {
		summary, _, _ := strings.Cut(commit.Text("message"), "\n")
		id := markdown.Link(fmt.Sprintf("%.7s", commit.Text("id")), commit.Text("url"))
		return "- " + id + " " + markdown.Plain(summary)
	})
	if len(commits) > maxListedCommits {
		lines = append(lines, fmt.Sprintf("- and %d more", len(commits)-maxListedCommits))
	}
	count := fmt.Sprintf("%d commits", len(commits))
	if len(commits) == 1 {
		count = "1 commit"
	}
	return verb + " " + markdown.Link(count, root.Text("compare")) + " to " + ref, strings.Join(lines, "\n")
}

// words turns an identifier such as workflow_run into text.
func words(identifier string) string {
	return markdown.Plain(strings.ReplaceAll(identifier, "_", " "))
}

// excerpt quotes text that any GitHub user can have written, so that it cannot pose as the summary.
func excerpt(body string) string {
	return markdown.Render(markdown.Quote{markdown.Raw(markdown.Truncate(body, maxExcerptSize))})
}

package payload

import (
	"cmp"
	"fmt"
	"strings"
)

const (
	maxListedCommits = 10
	// maxExcerptSize limits the quoted body of an issue, comment or release, in bytes.
	maxExcerptSize = 1500
)

// parseGitHub converts any of GitHub's webhook events. Events of one issue, pull request or
// discussion share a thread.
func parseGitHub(event string, root value) Message {
	m := Message{Format: GitHub}
	var action, details string
	topic, noun := githubTopic(root)
	if topic.has("number") {
		// Discussions, issues and pull requests share one sequence of numbers.
		repository := cmp.Or(root.text("repository.id"), root.text("repository.full_name"))
		m.Thread = "github:" + repository + "#" + topic.text("number")
		action, details = describeTopicEvent(event, root, topic, noun)
	} else {
		action, details = describeRepositoryEvent(event, root)
	}
	name := cmp.Or(root.text("repository.full_name"), root.text("organization.login"))
	place := link(name, root.text("repository.html_url"))
	actor := escape(cmp.Or(root.text("sender.login"), root.text("pusher.name")))
	m.Text = join("\n", join(": ", place, join(" ", bold(actor), action)), details)
	return m
}

// githubTopic returns the issue, pull request or discussion that an event is about, if any.
func githubTopic(root value) (topic value, noun string) {
	switch {
	case root.has("pull_request"):
		return root.get("pull_request"), "pull request"
	case root.has("issue.pull_request"):
		return root.get("issue"), "pull request"
	case root.has("issue"):
		return root.get("issue"), "issue"
	}
	return root.get("discussion"), "discussion"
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

func describeTopicEvent(event string, root, topic value, noun string) (action, details string) {
	name := root.text("action")
	verb := cmp.Or(topicVerbs[name], words(name))
	target := topic.text("html_url")
	switch {
	case root.has("comment") && name == "created":
		verb = "commented on"
		target = root.text("comment.html_url")
		details = excerpt(root.text("comment.body"))
	case root.has("comment"):
		verb += " a comment on"
	case root.has("review") && name == "submitted":
		verb = cmp.Or(reviewVerbs[strings.ToLower(root.text("review.state"))], "reviewed")
		details = excerpt(root.text("review.body"))
	case strings.HasPrefix(event, "pull_request_review"):
		verb += " a review of"
	case name == "closed" && topic.text("merged") == "true":
		verb = "merged"
	case name == "opened", name == "created":
		details = excerpt(topic.text("body"))
	default:
		details = code(cmp.Or(root.text("label.name"), root.text("assignee.login"), root.text("requested_reviewer.login")))
	}
	return join(" ", verb, noun, link("#"+topic.text("number")+" "+topic.text("title"), target)), details
}

func describeRepositoryEvent(event string, root value) (action, details string) {
	subject := root.get(event)
	switch event {
	case "ping":
		return "connected this webhook", ""
	case "push":
		return describePush(root)
	case "create", "delete":
		return join(" ", event+"d", escape(root.text("ref_type")), code(root.text("ref"))), ""
	case "fork":
		return "forked it to " + link(root.text("forkee.full_name"), root.text("forkee.html_url")), ""
	case "release":
		title := link(cmp.Or(subject.text("name"), subject.text("tag_name")), subject.text("html_url"))
		if root.text("action") == "published" {
			details = excerpt(subject.text("body"))
		}
		return join(" ", words(root.text("action")), "release", title), details
	case "commit_comment":
		commit := link(fmt.Sprintf("%.7s", root.text("comment.commit_id")), root.text("comment.html_url"))
		return "commented on commit " + commit, excerpt(root.text("comment.body"))
	case "status":
		subject = root
	}
	if root.has("alert") {
		subject = root.get("alert")
	}
	title := cmp.Or(subject.text("name"), subject.text("title"), subject.text("login"), subject.text("environment"))
	state := cmp.Or(subject.text("conclusion"), root.text("state"),
		root.text("deployment_status.state"), root.text("action"))
	return "· " + join(" ",
		words(event),
		link(cmp.Or(root.text("context"), title), cmp.Or(subject.text("html_url"), subject.text("target_url"))),
		code(subject.text("head_branch")),
		bold(words(state)),
	), ""
}

func describePush(root value) (action, details string) {
	ref := code(strings.TrimPrefix(strings.TrimPrefix(root.text("ref"), "refs/heads/"), "refs/tags/"))
	commits := root.list("commits")
	verb := "pushed"
	if root.text("forced") == "true" {
		verb = "force-pushed"
	}
	switch {
	case root.text("deleted") == "true":
		return "deleted " + ref, ""
	case len(commits) == 0:
		return verb + " " + ref, ""
	}
	lines := each(commits[:min(len(commits), maxListedCommits)], func(commit value) string {
		summary, _, _ := strings.Cut(commit.text("message"), "\n")
		return "- " + link(fmt.Sprintf("%.7s", commit.text("id")), commit.text("url")) + " " + escape(summary)
	})
	if len(commits) > maxListedCommits {
		lines = append(lines, fmt.Sprintf("- and %d more", len(commits)-maxListedCommits))
	}
	count := fmt.Sprintf("%d commits", len(commits))
	if len(commits) == 1 {
		count = "1 commit"
	}
	return verb + " " + link(count, root.text("compare")) + " to " + ref, strings.Join(lines, "\n")
}

// words turns an identifier such as workflow_run into text.
func words(identifier string) string { return escape(strings.ReplaceAll(identifier, "_", " ")) }

// excerpt quotes text that any GitHub user can have written, so that it cannot pose as the summary.
func excerpt(body string) string { return quote(truncate(body, maxExcerptSize)) }

package channel

import (
	"fmt"
	"regexp"
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// A channel's type, labels and creator are tags of its state events, so that filters can find it by them (NIP-CL).

const maxLabels = 8

var validLabel = regexp.MustCompile(`^[a-z0-9.:-]{1,64}$`)

// types lists the types of channel.
var types = []Type{Stream, Forum, Direct, Workflow, System}

// isTypeName reports whether a label would make its channel look like another type. Buzz also has groups.
func isTypeName(label string) bool { return slices.Contains(types, Type(label)) || label == "group" }

// identityTags returns the type, the labels and the creator, in the order that tells them apart.
func (ch *Channel) identityTags() nostr.Tags {
	tags := nostr.Tags{{"t", string(ch.Type)}}
	for _, label := range ch.Labels {
		tags = append(tags, nostr.Tag{"t", label})
	}
	return append(tags, nostr.Tag{"P", ch.Creator.String()})
}

// listTags returns the first tags of kinds 39001 and 39002.
func (ch *Channel) listTags() nostr.Tags {
	return append(nostr.Tags{{"d", ch.H}}, ch.identityTags()...)
}

// partsAfterEdit returns the state events that an edit changes. The member lists show only its labels.
func partsAfterEdit(before, after *Channel) snapshotParts {
	if slices.Equal(before.Labels, after.Labels) {
		return metadataPart
	}
	return allParts
}

// parseLabels parses the t tags, which replace all labels. Empty ones clear them. Only a copy of kind 39000 has a d or
// P tag. Its first t tag is the type, and one after its P tag is no label either.
func (e *Edit) parseLabels(tags nostr.Tags) policy.Verdict {
	isCopy := tags.Count("d")+tags.Count("P") > 0
	var labels []string
	for _, tag := range tags {
		if tag.Key() == "P" {
			break
		}
		if tag.Key() == "t" && !slices.Contains(labels, tag.Value()) {
			labels = append(labels, tag.Value())
		}
		if len(labels) > maxLabels+1 {
			break
		}
	}
	if isCopy && len(labels) > 0 && isTypeName(labels[0]) {
		labels = labels[1:]
	}
	switch {
	case len(labels) == 0:
		return policy.Verdict{}
	case len(labels) > maxLabels:
		return policy.Invalid(fmt.Sprintf("a channel can have at most %d labels", maxLabels))
	case slices.Equal(labels, []string{""}):
		labels = nil
	}
	for _, label := range labels {
		switch {
		case isTypeName(label):
			return policy.Invalid(label + " is a channel type, and cannot be a label")
		case !validLabel.MatchString(label):
			return policy.Invalid("a label must have 1 to 64 characters from a-z, 0-9, '.', ':' and '-'")
		}
	}
	e.Labels = &labels
	return policy.Verdict{}
}

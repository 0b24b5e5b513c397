//go:build integration

package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

func TestRename_KeepsFilesAfterTheOldHostIsGone(t *testing.T) {
	t.Parallel()
	s := newSite(t, pgtest.URL(t))
	s.while(func() {
		s.run("community create old.example --owner %s", hexKey("alice"))
		at := func(host string) string {
			return fmt.Sprintf("--relay ws://%s --connect %s", host, strings.TrimPrefix(s.url, "ws://"))
		}
		s.run("client channel create Den --id den %s", at("old.example"))
		s.run("client publish --channel den --attach %s plan %s", s.write("plan.txt", "the plan"), at("old.example"))

		s.run("community rename old.example new.example")
		s.run("community alias new.example old.example --remove")
		require.Contains(t, s.run("community list"), `["new.example"]`)
		message := s.await("plan.txt", "client query --channel den --kind 9 %s", at("new.example"))
		_, url, _ := strings.Cut(message, `"url `)
		url, _, _ = strings.Cut(url, `"`)
		require.Contains(t, url, "old.example")
		s.run("client download %s -o copy.txt %s", url, at("new.example"))
		require.Equal(t, "the plan", s.read("copy.txt"))
	})
}

func TestServe_SurvivesAConflictingDeclaration(t *testing.T) {
	t.Parallel()
	s := newSite(t, pgtest.URL(t))
	declare := func(entries string) string {
		return "--communities=" + s.write("communities.yaml", "communities: ["+entries+"]")
	}
	s.while(func() {
		s.run("community create taken.example --access open")
	}, declare("{host: old.example, aliases: [new.example], access: open}, {host: left.example, access: open}"))

	s.while(func() {
		require.Contains(t, s.run("community list"), `["new.example","old.example"]`)
		require.Contains(t, s.run("community set new.example"), `"access":"closed"`)
		out, _ := s.try("doctor")
		require.Contains(t, out, "new.example does not match its declaration")
		require.Contains(t, out, "left.example has left the declaration")
		_, err := s.try("community apply communities.yaml")
		require.ErrorContains(t, err, "exit status 6")
		require.ErrorContains(t, err, "taken.example belongs to another community")
	}, declare("{host: new.example, aliases: [taken.example], access: closed, owner: "+hexKey("alice")+"}"))
}

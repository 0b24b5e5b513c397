package main

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestKindsPage_IsUpToDate(t *testing.T) {
	want, err := os.ReadFile("../../../services/docs/reference/kinds.md")
	require.NoError(t, err)
	require.Equal(t, string(want), string(kindsPage()), "run make doc")
}

func TestKindsPage_ListsKinds(t *testing.T) {
	require.Contains(t, string(kindsPage()), "| 1059 | GiftWrap |")
}

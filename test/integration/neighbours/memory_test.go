//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const memoryGuide = "../../../docs/table/recipes.md"

// serveMemoryModel serves a chat model that extracts one fact for mem0, and gives all texts the same embedding.
func serveMemoryModel(t *testing.T) (url string) {
	mux := http.NewServeMux()
	mux.Handle(chatPath, &scriptedModel{steps: []step{
		{text: "Noted."},
		{after: `You know: .*Lives in Elm Lane`, text: "To Elm Lane."},
		{after: `json_object`, text: `{"memory":[]}`},
		{after: `moved to Elm Lane.*json_object`, text: `{"memory":[{"text":"Lives in Elm Lane"}]}`},
	}})
	mux.HandleFunc("/v1/embeddings", func(w http.ResponseWriter, _ *http.Request) {
		embedding := object{"object": "embedding", "index": 0, "embedding": slices.Repeat([]float64{0.5}, 384)}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(object{"object": "list", "model": "embedder", "data": []object{embedding}})
	})
	return "http://127.0.0.1:" + agenttest.Serve(t, mux).Port()
}

func TestMemoryGuidePinsTheTestedPackages(t *testing.T) {
	script, err := os.ReadFile("install.sh")
	if err != nil {
		t.Fatal(err)
	}
	want := strings.Replace(guideExample(t, memoryGuide, "pip install mem0"), "pip install", "install_venv mem0", 1)
	if !strings.Contains(string(script), want) {
		t.Errorf("install.sh lacks %q", want)
	}
}

func TestMemoryGuideErasesEveryCall(t *testing.T) {
	// Each question takes a search, the chat, a search for older facts and an extraction. A new fact is embedded too.
	const herRequests, hisRequests = 10, 4

	r := &pythonReader{guideReader: guideReader{dir: t.TempDir()}, python: requireInstalled(t, "mem0/bin/python")}
	// The guide reuses the manifest for Open WebUI, with another header.
	forOpenWebUI := guideExample(t, memoryGuide, "kind: InferenceService")
	manifest := r.save(t, "llama.yaml", strings.Replace(forOpenWebUI, "X-OpenWebUI-User-Id", "X-User", 1))
	r.dev = startDev(t, buildBinary(t, "sidenote"), serveMemoryModel(t), "-f", manifest)
	r.save(t, "shop.py", guideExample(t, memoryGuide, "def add_caller"))
	t.Setenv("MEM0_DIR", filepath.Join(r.dir, "mem0"))
	t.Setenv("PATH", filepath.Dir(r.python)+":"+filepath.Dir(r.dev.sidenoteBinary)+":"+os.Getenv("PATH"))
	runExample := func(text, flags string) string {
		command := strings.ReplaceAll(guideExample(t, memoryGuide, text), "http://127.0.0.1:9081", r.dev.agentURL)
		return string(r.run(t, 0, "sh", "-c", strings.TrimSpace(command)+flags, r.dev.uiURL))
	}

	if got, want := runExample("python shop.py", ""), "Noted.\nTo Elm Lane.\nNoted.\n"; got != want {
		t.Fatalf("got the answers %q, want %q", got, want)
	}
	r.dev.waitForRows(t, herRequests+hisRequests)
	calls := r.dev.waitForRows(t, herRequests+hisRequests-3, "threadid=memory")
	parents := groupSizes(calls, func(row table.Exchange) string { return row.ParentConversationID })
	if want := []int{hisRequests - 1, herRequests - 2}; !slices.Equal(parents, want) {
		t.Errorf("got %v calls of the memory below each chat, want %v", parents, want)
	}

	runExample("sidenote export", ` --from "$0"`)
	chats, err := os.ReadFile(filepath.Join(r.dir, "chats.jsonl"))
	if err != nil || strings.Count(string(chats), "\n") != 3 || strings.Contains(string(chats), `\"memory\"`) {
		t.Errorf("got the chats %s and error %v, want the three questions without an extraction", chats, err)
	}

	runExample("sidenote erase", ` --yes --from "$0"`)
	left := string(r.sidenote(t, 0, "find", "-o", "json"))
	if strings.Count(left, "\n") != hisRequests || strings.Contains(left, "Elm Lane") || strings.Contains(left, "kettle") {
		t.Errorf("got the rows %.2000s, want only the %d of the other user", left, hisRequests)
	}
}

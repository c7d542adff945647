/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"slices"
	"sync"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// modelRegistry stores the URLs of models. Server URLs are durable, and agent URLs last as long as the process.
type modelRegistry struct {
	state *stateFile
	// agentURLs maps each model, by its modelKey, to the URL of the model's agent.
	agentURLs sync.Map
}

type modelKey struct {
	namespace, source string
}

func newModelKey(model table.Model) modelKey {
	return modelKey{namespace: model.Namespace, source: model.Source}
}

// RegisterModel records the URLs at which a model takes requests. ServerURLs are added to the model's earlier ones.
// AgentURL is forgotten when the DB is closed.
func (db *DB) RegisterModel(model table.Model) error {
	key := newModelKey(model)
	db.models.agentURLs.Store(key, model.AgentURL)

	return db.models.state.update(func(s *state) {
		s.Models = slices.Clone(s.Models)
		index := slices.IndexFunc(s.Models, func(known table.Model) bool { return newModelKey(known) == key })
		if index < 0 {
			index = len(s.Models)
			s.Models = append(s.Models, table.Model{Namespace: model.Namespace, Source: model.Source})
		}
		s.Models[index].ServerURLs = sortedUnion(s.Models[index].ServerURLs, model.ServerURLs)
	})
}

// Models implements [wholetable.Table].
func (db *DB) Models(context.Context) ([]table.Model, error) {
	return db.models.list(), nil
}

func (r *modelRegistry) list() []table.Model {
	models := slices.Clone(r.state.get().Models)
	for i, model := range models {
		models[i].ServerURLs = slices.Clone(model.ServerURLs)
		if url, isRunning := r.agentURLs.Load(newModelKey(model)); isRunning {
			models[i].AgentURL = url.(string)
		}
	}
	return models
}

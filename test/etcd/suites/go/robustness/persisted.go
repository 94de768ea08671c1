package main

import (
	"fmt"
	"slices"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// persistedRequests stands in for etcd's WAL, without which the validators judge neither watches nor reads of earlier
// revisions. For each revision it finds the request that made it: one that was answered with that revision, or else
// one that got no answer, and that has in etcd's model the effects that watches saw. It fails if there is none.
func persistedRequests(reports []report.ClientReport) ([]model.EtcdRequest, error) {
	var operations []porcupine.Operation
	seen := map[int64][]model.Event{}
	for _, each := range reports {
		operations = append(operations, each.KeyValue...)
		for _, watch := range each.Watch {
			for _, response := range watch.Responses {
				for _, event := range response.Events {
					if !slices.Contains(seen[event.Revision], event.Event) {
						seen[event.Revision] = append(seen[event.Revision], event.Event)
					}
				}
			}
		}
	}

	var persisted, unanswered, compactions []model.EtcdRequest
	answered := map[int64][]model.EtcdRequest{}
	for _, operation := range operations {
		request, response := operation.Input.(model.EtcdRequest), operation.Output.(model.MaybeEtcdResponse)
		switch {
		case request.IsRead():
		case request.Type == model.LeaseGrant:
			persisted = append(persisted, request)
		case request.Type == model.Compact:
			// It leaves no event. At the end of the list, one without an answer may have happened at any time, or never.
			if response.Error != "" {
				compactions = append(compactions, request)
			}
		case response.Error != "":
			unanswered = append(unanswered, request)
		case request.Type == model.LeaseRevoke:
			answered[response.Revision] = append(answered[response.Revision], request)
		case hasWritten(request.Txn, response.Txn):
			// Before the revocations, whose answers do not say whether they made their revision.
			answered[response.Revision] = slices.Insert(answered[response.Revision], 0, request)
		}
	}

	state := model.DeterministicModel(model.ModelKeys(operations)).Init().(model.EtcdState)
	for _, grant := range persisted {
		state, _ = state.Step(grant)
	}
	for last := report.OperationsMaxRevision(reports); state.Revision < last; {
		revision := state.Revision + 1
		candidates := answered[revision]
		if len(seen[revision]) > 0 {
			candidates = slices.Concat(candidates, unanswered)
		}
		at := slices.IndexFunc(candidates, func(each model.EtcdRequest) bool { return causes(state, each, seen[revision]) })
		if at < 0 {
			return nil, fmt.Errorf("no request explains revision %d, of which watches saw %+v", revision, seen[revision])
		}
		if taken := at - len(answered[revision]); taken >= 0 {
			unanswered = slices.Delete(unanswered, taken, taken+1)
		}
		persisted = append(persisted, candidates[at])
		state, _ = state.Step(candidates[at])
	}
	return append(persisted, compactions...), nil
}

func hasWritten(request *model.TxnRequest, response *model.TxnResponse) bool {
	branch := request.OperationsOnSuccess
	if response.Failure {
		branch = request.OperationsOnFailure
	}
	for at, operation := range branch {
		if operation.Type == model.PutOperation || response.Results[at].Deleted > 0 {
			return true
		}
	}
	return false
}

// causes says whether a request makes the next revision, with these events and, unless there are none, no others.
func causes(before model.EtcdState, request model.EtcdRequest, events []model.Event) bool {
	after, _ := before.Step(request)
	var changes []model.Event
	for at, key := range after.Keys {
		if now := after.KeyValues[at]; now == nil && before.KeyValues[at] != nil {
			changes = append(changes, model.Event{Type: model.DeleteOperation, Key: key})
		} else if now != before.KeyValues[at] {
			changes = append(changes, model.Event{Type: model.PutOperation, Key: key, Value: now.Value})
		}
	}
	isUnseen := func(change model.Event) bool { return !slices.Contains(events, change) }
	return len(changes) > 0 && (len(events) == 0 || len(changes) == len(events) && !slices.ContainsFunc(changes, isUnseen))
}

// Package clustermeta reads and writes what a copy of a cluster needs beside its records: settings, groups, ACLs and
// schemas. Backups and cluster links share it. As in package kclient, each function makes one attempt.
package clustermeta

import (
	"context" //pawl:allow sync contexts are only passed on to Send and Backoff
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/registry"
)

// Features is what a broker supports.
type Features struct {
	Level metadata.FeatureLevel // 0 unless the broker is pawl
	// MaxVersions has the newest version of each API.
	MaxVersions map[kmsg.Key]int16
}

// ReadFeatures asks a broker for its features. tool names the caller in the broker's metrics.
func ReadFeatures(a kclient.Admin, tool string) (Features, error) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "pawl", tool
	resp, err := kclient.Send[*kmsg.ApiVersionsResponse](a.Client, a.Node, req)
	if err != nil {
		return Features{}, err
	}
	features := Features{MaxVersions: map[kmsg.Key]int16{}}
	for _, api := range resp.ApiKeys {
		features.MaxVersions[kmsg.Key(api.ApiKey)] = api.MaxVersion
	}
	for _, f := range resp.FinalizedFeatures {
		if f.Name == metadata.FeatureName {
			features.Level = metadata.FeatureLevel(f.MaxVersionLevel)
		}
	}
	return features, kerr.ErrorForCode(resp.ErrorCode)
}

// TopicsRequest returns a request for the metadata of all topics. A pawl broker lists only the target replicas of a
// partition that is being reassigned, so their number is its replication factor.
func TopicsRequest() *kmsg.MetadataRequest {
	req := kmsg.NewPtrMetadataRequest()
	backupwire.TargetReplicas.Set(&req.UnknownTags)
	return req
}

// CopyFactor returns the replication factor for the copy of a topic in a cluster with this many brokers, and whether the
// copy follows that cluster's size. It does if the original follows its own, or if the brokers are as yet too few for the
// usual three replicas.
func CopyFactor(original int16, followsSize bool, brokers int) (factor int16, copyFollowsSize bool) {
	if followsSize || int(original) >= metadata.FullReplicas && brokers < metadata.FullReplicas {
		return int16(max(1, min(metadata.FullReplicas, brokers))), true
	}
	return int16(max(1, min(int(original), brokers))), false
}

// UseRegistry calls f with a client of the cluster's schema registry that does not retry.
func UseRegistry(a kclient.Admin, f func(context.Context, *registry.Client) error) error {
	err := f(context.Background(), &registry.Client{
		Send: func(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
			return kclient.Send[kmsg.Response](a.Client, a.Node, req)
		},
		Backoff: func(context.Context, int) error { return kclient.ErrGaveUp },
	})
	if errors.Is(err, registry.ErrUnavailable) || errors.Is(err, registry.ErrOutcomeUnknown) {
		return kclient.Transient(err)
	}
	return err
}

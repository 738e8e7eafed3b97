package chart

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// checkLevel rejects this image if the cluster's feature level is too low for a rolling update. The chart has no way to migrate.
func (s *step) checkLevel(ctx context.Context) error {
	var out bytes.Buffer
	var levels struct{ From metadata.FeatureLevel }
	app := cli.New(s.app.In, &out, io.Discard, s.app.Getenv)
	app.Execute(ctx, s.newRoot(app), []string{"cluster", "upgrade", "--dry-run", "--json"}) // it also fails while pods have the old image
	if json.Unmarshal(out.Bytes(), &levels) != nil {
		s.say("the feature level was not checked, because `pawl cluster upgrade --dry-run` fails")
	} else if levels.From < metadata.FloorLevel {
		return fmt.Errorf("the cluster is at %s %d, and a pod of this image needs %d; first upgrade to the image of release %s, and run `pawl cluster upgrade` in a pod",
			metadata.FeatureName, levels.From, metadata.FloorLevel, metadata.FloorRelease)
	}
	return nil
}

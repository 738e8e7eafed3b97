// Helmlibrary upgrades the release pawl through Helm's library. Like Flux's helm-controller, it builds the configuration
// without Init, and so without a writer for the logs of hooks.
//
// Usage: helmlibrary CHART [VALUES], where VALUES has the form of --set and is added to the release's values.
package main

import (
	"cmp"
	"log"
	"os"
	"strings"
	"time"

	"helm.sh/helm/v4/pkg/action"
	"helm.sh/helm/v4/pkg/chart/loader"
	"helm.sh/helm/v4/pkg/cli"
	"helm.sh/helm/v4/pkg/kube"
	"helm.sh/helm/v4/pkg/storage"
	"helm.sh/helm/v4/pkg/storage/driver"
	"helm.sh/helm/v4/pkg/strvals"
)

func main() {
	if err := upgrade(os.Args[1], strings.Join(os.Args[2:], ",")); err != nil {
		log.Fatal(err)
	}
}

func upgrade(chartPath, assignments string) error {
	kube.ManagedFieldsManager = "helm" // the installation's
	settings := cli.New()
	client := kube.New(settings.RESTClientGetter())
	clientSet, clientErr := client.Factory.KubernetesClientSet()
	chart, chartErr := loader.Load(chartPath)
	values, valuesErr := strvals.Parse(assignments)
	if err := cmp.Or(clientErr, chartErr, valuesErr); err != nil {
		return err
	}
	u := action.NewUpgrade(&action.Configuration{
		RESTClientGetter: settings.RESTClientGetter(),
		KubeClient:       client,
		Releases:         storage.Init(driver.NewSecrets(clientSet.CoreV1().Secrets(settings.Namespace()))),
	})
	u.Namespace = settings.Namespace()
	u.ReuseValues = true
	u.WaitStrategy = kube.StatusWatcherStrategy
	u.Timeout = 5 * time.Minute
	_, err := u.Run("pawl", chart, values)
	return err
}

package backend

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"
)

// errNoCredentials means that no usable source of credentials is configured.
var errNoCredentials = errors.New("no credentials")

// retrieveCredentials asks the first source that is configured: environment variables, the profile in the shared files,
// or the role of a web identity, a container or an instance. If that source fails, it asks no other, which would be
// another identity. Its errors quote neither a file nor the output of a process.
func retrieveCredentials(cc *credentials.CredContext) (credentials.Value, error) {
	keys, err := new(credentials.EnvAWS).RetrieveWithCredContext(cc)
	if hasKeys(keys) {
		return keys, err
	}
	var source string
	switch profile := loadProfile(); {
	case profile["aws_access_key_id"] != "" || profile["sso_role_name"] != "":
		if keys, _ = new(credentials.FileAWSCredentials).RetrieveWithCredContext(cc); !hasKeys(keys) {
			return keys, fmt.Errorf("%w: the AWS profile is incomplete, or needs aws sso login", errNoCredentials)
		}
	case profile["credential_process"] != "":
		source = "the profile's credential_process"
		keys, err = runCredentialProcess(cc.Context, profile["credential_process"])
	case os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "":
		source = "the web identity's role"
		keys, err = new(credentials.IAM).RetrieveWithCredContext(cc)
	case profile["role_arn"] != "":
		return keys, fmt.Errorf("%w: role_arn in an AWS profile is not supported", errNoCredentials)
	case profile == nil && cmp.Or(os.Getenv("AWS_PROFILE"), "default") != "default":
		return keys, fmt.Errorf("%w: no readable AWS file has the profile that AWS_PROFILE names", errNoCredentials)
	case os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") != "" || os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI") != "":
		source = "the container's role"
		keys, err = new(credentials.IAM).RetrieveWithCredContext(cc)
	case strings.EqualFold(os.Getenv("AWS_EC2_METADATA_DISABLED"), "true"):
		return keys, errNoCredentials
	default: // this may not be an EC2 instance at all
		if keys, err = new(credentials.IAM).RetrieveWithCredContext(cc); !hasKeys(keys) {
			return keys, fmt.Errorf("%w: the instance metadata service gives none: %v", errNoCredentials, err)
		}
	}
	if rejection, ok := errors.AsType[credentials.ErrorResponse](err); ok { // its message may repeat the token
		err = fmt.Errorf("STS rejects the request with %q", plainWord.FindString(rejection.STSError.Code))
	}
	if err != nil || !hasKeys(keys) {
		return keys, fmt.Errorf("cannot get credentials from %s: %v", source, cmp.Or(err, errors.New("it returns no keys")))
	}
	return keys, nil
}

// loadProfile returns the settings of the selected profile, from those of the shared files that can be read, or nil
// if none has it.
func loadProfile() map[string]string {
	name, settings := cmp.Or(os.Getenv("AWS_PROFILE"), "default"), map[string]string{}
	found := false
	load := func(variable, base string, sections ...string) {
		path := os.Getenv(variable)
		if home, err := os.UserHomeDir(); path == "" && err == nil {
			path = filepath.Join(home, ".aws", base)
		}
		if file, err := ini.Load(path); err == nil {
			for _, section := range sections {
				found = found || file.HasSection(section)
				maps.Copy(settings, file.Section(section).KeysHash())
			}
		}
	}
	load("AWS_CONFIG_FILE", "config", name, "profile "+name)
	load("AWS_SHARED_CREDENTIALS_FILE", "credentials", name)
	if !found {
		return nil
	}
	return settings
}

// commandWord matches a word of a credential_process, in which double quotes protect spaces.
var commandWord = regexp.MustCompile(`(?:"[^"]*"|\S)+`)

// runCredentialProcess replaces minio's, which has no timeout and rejects a command without arguments.
func runCredentialProcess(ctx context.Context, command string) (keys credentials.Value, err error) {
	words := commandWord.FindAllString(command, -1)
	if len(words) == 0 {
		return keys, errors.New("it is blank")
	}
	for i, word := range words {
		words[i] = strings.ReplaceAll(word, `"`, "")
	}
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.WaitDelay = time.Second // a child may keep the output open
	output, err := cmd.Output()
	if err != nil {
		return keys, cmp.Or(ctx.Err(), err)
	}
	if json.Unmarshal(output, &keys) != nil { // the fields have AWS's names
		return keys, errors.New("its output is not the JSON of credentials")
	}
	return keys, nil
}

// Tests permissions on a secured cluster with nacos-sdk-go. Arguments: the servers, ada's write token, eve's read
// token, a cache directory.
package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/nacos-group/nacos-sdk-go/v2/clients"
	"github.com/nacos-group/nacos-sdk-go/v2/clients/config_client"
	"github.com/nacos-group/nacos-sdk-go/v2/clients/naming_client"
	"github.com/nacos-group/nacos-sdk-go/v2/common/constant"
	"github.com/nacos-group/nacos-sdk-go/v2/vo"

	"nacosclient/write"
)

const timeout = 120 * time.Second

func check(description string, condition bool, details ...any) {
	if !condition {
		panic(fmt.Sprint(append([]any{description, ": "}, details...)...))
	}
}

func services(user, password string) (config_client.IConfigClient, naming_client.INamingClient) {
	directory := filepath.Join(os.Args[4], user)
	config := constant.NewClientConfig(
		constant.WithTimeoutMs(60_000), constant.WithNotLoadCacheAtStart(true), constant.WithDisableUseSnapShot(true),
		constant.WithUsername(user), constant.WithPassword(password),
		constant.WithLogDir(directory), constant.WithCacheDir(directory), constant.WithLogLevel("warn"))
	var servers []constant.ServerConfig
	for _, server := range strings.Split(os.Args[1], ",") {
		host, port, err := net.SplitHostPort(server)
		check("the server's address", err == nil, err)
		number, err := strconv.ParseUint(port, 10, 16)
		check("the server's port", err == nil, err)
		servers = append(servers, *constant.NewServerConfig(host, number))
	}
	param := vo.NacosClientParam{ClientConfig: config, ServerConfigs: servers}
	configs, err := clients.NewConfigClient(param)
	check("a config client", err == nil, err)
	naming, err := clients.NewNamingClient(param)
	check("a naming client", err == nil, err)
	return configs, naming
}

func main() {
	app := vo.ConfigParam{DataId: "go-users", Group: "clients", Content: "a"}
	instance := vo.RegisterInstanceParam{
		ServiceName: "go-users", GroupName: "clients", Ip: "127.0.0.1", Port: 80,
		Weight: 10, Enable: true, Healthy: true, Ephemeral: true,
	}
	configs, naming := services("ada", os.Args[2])
	write.Within(timeout, "ada publishes", func() (bool, error) { return configs.PublishConfig(app) })
	content, err := configs.GetConfig(app)
	check("ada reads", content == "a", err)
	done, err := naming.RegisterInstance(instance)
	check("ada registers", done, err)

	configs, naming = services("eve", os.Args[3])
	content, err = configs.GetConfig(app)
	check("eve reads", content == "a", err)
	done, err = configs.PublishConfig(app)
	check("eve does not publish", !done, err)
	done, err = naming.RegisterInstance(instance)
	check("eve does not register", !done, err)

	configs, _ = services("mallory", "secret")
	content, err = configs.GetConfig(app)
	check("mallory does not read", content == "" && err != nil, content)
	fmt.Println("accepted")
}

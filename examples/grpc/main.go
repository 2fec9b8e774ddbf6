// Appends and reads a record on a development cluster. docs/interfaces/rest-grpc.md#grpc says how to run it.

package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"os"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	v1 "example/logv1"
)

func main() {
	ctx := context.Background()
	servers, err := connect(os.Args[1]).GetServers(ctx, &v1.GetServersRequest{})
	check(err)
	leader := ""
	for _, server := range servers.Servers {
		if server.IsLeader {
			leader = server.RpcAddr
		}
	}

	client := connect(leader)
	produced, err := client.Produce(ctx, &v1.ProduceRequest{Record: &v1.Record{Value: []byte("from Go")}})
	check(err)
	consumed, err := client.Consume(ctx, &v1.ConsumeRequest{Offset: produced.Offset})
	check(err)
	fmt.Println(consumed.Record.Offset, string(consumed.Record.Value))
}

func connect(address string) v1.LogClient {
	certificate, err := tls.LoadX509KeyPair(".cairn/certs/root-client.pem", ".cairn/certs/root-client-key.pem")
	check(err)
	authority, err := os.ReadFile(".cairn/certs/ca.pem")
	check(err)
	authorities := x509.NewCertPool()
	authorities.AppendCertsFromPEM(authority)
	config := &tls.Config{Certificates: []tls.Certificate{certificate}, RootCAs: authorities}
	connection, err := grpc.NewClient(address, grpc.WithTransportCredentials(credentials.NewTLS(config)))
	check(err)
	return v1.NewLogClient(connection)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

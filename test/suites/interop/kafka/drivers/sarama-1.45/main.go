// Sends one message with Sarama's default protocol version, and loses the response. An interceptor
// gives the retry another header. Arguments: BROKERS TOPIC CLIENT-ID TRANSACTIONAL-ID.
package main

import (
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"strings"
	"sync/atomic"

	"github.com/IBM/sarama"
)

var produceCount, interceptCount atomic.Int32

// A connection that breaks when the response to the first Produce request arrives.
type connection struct {
	net.Conn
	breaks atomic.Bool
}

func (c *connection) Write(request []byte) (int, error) {
	isProduce := request[4] == 0 && request[5] == 0
	c.breaks.Store(isProduce && produceCount.Add(1) == 1)
	return c.Conn.Write(request)
}

func (c *connection) Read(buffer []byte) (int, error) {
	count, err := c.Conn.Read(buffer)
	if c.breaks.Load() {
		return 0, io.EOF
	}
	return count, err
}

type hooks struct{}

func (hooks) Dial(network, address string) (net.Conn, error) {
	inner, err := net.Dial(network, address)
	return &connection{Conn: inner}, err
}

func (hooks) OnSend(message *sarama.ProducerMessage) {
	attempt := fmt.Sprint(interceptCount.Add(1))
	message.Headers = []sarama.RecordHeader{{Key: []byte("attempt"), Value: []byte(attempt)}}
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	config := sarama.NewConfig()
	config.ClientID = os.Args[3]
	config.Net.MaxOpenRequests = 1
	config.Net.Proxy.Enable = true
	config.Net.Proxy.Dialer = hooks{}
	config.Producer.Idempotent = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	config.Producer.Interceptors = []sarama.ProducerInterceptor{hooks{}}
	config.Producer.Transaction.ID = os.Args[4]
	producer, err := sarama.NewSyncProducer(strings.Split(os.Args[1], ","), config)
	must(err)
	if producer.IsTransactional() {
		must(producer.BeginTxn())
	}
	_, offset, err := producer.SendMessage(&sarama.ProducerMessage{Topic: os.Args[2], Value: sarama.StringEncoder("pay")})
	fmt.Printf("%d requests, offset %d\n", produceCount.Load(), offset)
	if producer.IsTransactional() {
		fmt.Printf("committed: %t\n", producer.CommitTxn() == nil)
	} else {
		must(err)
	}
}

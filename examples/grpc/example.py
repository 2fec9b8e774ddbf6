# Appends and reads a record on a development cluster. docs/interfaces/rest-grpc.md#grpc says how to run it.

import random
import sys

import grpc
from cairn.v1 import log_pb2 as cairn
from cairn.v1.log_pb2_grpc import LogStub as CairnLogStub
from log.v1 import log_pb2 as v1
from log.v1.log_pb2_grpc import LogStub


def read(name):
    with open(f".cairn/certs/{name}.pem", "rb") as file:
        return file.read()


credentials = grpc.ssl_channel_credentials(
    read("ca"), read("root-client-key"), read("root-client")
)

# Any member names the leader; only the leader takes appends.
any_member = LogStub(grpc.secure_channel(sys.argv[1], credentials))
servers = any_member.GetServers(v1.GetServersRequest()).servers
leader = next(server.rpc_addr for server in servers if server.is_leader)
channel = grpc.secure_channel(leader, credentials)

log = LogStub(channel)
offset = log.Produce(v1.ProduceRequest(record=v1.Record(value=b"from Python"))).offset
for answer in log.ConsumeStream(v1.ConsumeRequest(offset=offset)):
    print(answer.record.offset, answer.record.value.decode())
    break  # the stream goes on for ever

# With a producer and a sequence, a retry after a lost answer appends nothing twice.
request = cairn.AppendRequest(
    producer_id=random.randrange(1, 2**48),
    sequence=0,  # how many records this producer has appended before
    records=[cairn.Record(key=b"user-7", value=b"once")],
)
first = CairnLogStub(channel).Append(request)
again = CairnLogStub(channel).Append(request)
print(first.offset == again.offset, again.duplicate)

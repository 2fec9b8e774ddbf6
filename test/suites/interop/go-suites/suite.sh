#!/usr/bin/env bash
# Runs one built suite against new agents. `run` starts it in a network of its own.
set -u
suite=$1
here=$(dirname "$(realpath "$0")")
cairn=(node "$(realpath "$here/../../../../dist/bundle/command/main.js")")

if [ -n "$(ip -o link show up)" ]; then
  echo "a suite needs a network of its own: start it with $here/run" >&2
  exit 2
fi
ip link set lo up || exit 2
unset http_proxy https_proxy HTTP_PROXY HTTPS_PROXY

export RUN=$WORK/$suite/run PATH=$here:$PATH
rm -rf "$RUN"
mkdir -p "$RUN/tests" && cd "$RUN" || exit 2
trap 'cat "$RUN"/*.pid | xargs kill -9 2>/dev/null; sleep 1; rm -rf "$RUN"/data?' EXIT
sources=$(cat "$WORK/$suite/sources")

# NODES FLAGS..., where % stands for the node's number
start_cluster() {
  local nodes=$1 n peers
  shift
  peers=$(for n in $(seq "$nodes"); do echo "n$n=127.0.0.1:840$n"; done | paste -sd,)
  "${cairn[@]}" certs cluster n1=127.0.0.1 n2=127.0.0.1 n3=127.0.0.1 >setup.log 2>&1
  echo admin-secret | "${cairn[@]}" users add adminplain --file users.txt >>setup.log 2>&1
  for n in $(seq "$nodes"); do
    printf '%q ' exec "${cairn[@]}" agent --node-name "n$n" --data-dir "data$n" --peers "$peers" \
      --certs-dir certs --allow-everyone "${@//%/$n}" >"n$n.sh"
    "$here/docker" compose start "kafka-$n"
  done
  for _ in $(seq 120); do
    grep -qs became-leader n?.log && sleep 4 && return
    sleep 1
  done
  tail -n 3 setup.log n?.log
  exit 2
}

# Sarama wants five addresses.
start_proxies() {
  local n
  for n in 1 2 3 4 5; do
    printf '{"name":"kafka%s","listen":"127.0.0.1:2909%s","upstream":"127.0.0.1:1909%s","enabled":true}\n' \
      $n $n $(((n - 1) % 3 + 1))
  done | paste -sd, | sed 's/.*/[&]/' >proxies.json
  "$WORK/toxiproxy.bin" -host 127.0.0.1 -config proxies.json >proxy.log 2>&1 &
  echo $! >proxy.pid
  disown
  sleep 2
}

tests_in() {
  sed -n 's/^func \(Test[A-Za-z0-9_]*\)(.*/\1/p' "$@" | grep -vx TestMain | grep -E "${ONLY:-.}"
}

case $suite in
  kafka-go)
    start_cluster 1 --kafka-auto-create-topics --kafka-users-file users.txt --topic-message-bytes 100M \
      --kafka-listeners PLAINTEXT://127.0.0.1:9092,SASL_PLAINTEXT://127.0.0.1:9093 \
      --kafka-advertised-listeners PLAINTEXT://localhost:9092,SASL_PLAINTEXT://localhost:9093
    export KAFKA_VERSION=4.0.0 KAFKA_SKIP_NETTEST=1
    at_once=3
    # TestDialerResolver names an outside host.
    tests=$(tests_in "$sources"/*_test.go | grep -vx TestDialerResolver)
    ;;
  sarama)
    start_cluster 3 --rack % --kafka-listeners PLAINTEXT://127.0.0.1:1909% \
      --kafka-advertised-listeners PLAINTEXT://localhost:2909%
    start_proxies
    export KAFKA_VERSION=4.0.0 TOXIPROXY_ADDR=http://127.0.0.1:8474
    at_once=1
    # Those with Java run Kafka's tools in its container.
    tests=$(tests_in "$sources"/functional*_test.go | grep -v Java)
    ;;
  franz-go)
    listeners=PLAINTEXT://127.0.0.1:909%,SASL_PLAINTEXT://127.0.0.1:919%
    start_cluster 3 --kafka-users-file users.txt --kafka-listeners $listeners \
      --kafka-advertised-listeners $listeners
    export KGO_SEEDS=127.0.0.1:9091,127.0.0.1:9092,127.0.0.1:9093 KGO_TEST_RECORDS=5000 KGO_LOG_LEVEL=none
    export KGO_TEST_SCRAM=adminplain:admin-secret KGO_TEST_SCRAM_SEEDS=127.0.0.1:9191
    at_once=2
    tests=$(tests_in "$sources"/*_test.go)
    ;;
esac

# One process for each test, so that a panic or a hang costs only that test.
run_test() {
  cd "$SOURCES" &&
    "$PROGRAM" -test.v -test.timeout "${LIMIT:-240s}" -test.parallel 4 -test.run "^$1\$" >"$RUN/tests/$1" 2>&1
}
export -f run_test
echo "$tests" | SOURCES=$sources PROGRAM=$WORK/$suite.bin xargs -r -P "$at_once" -n 1 bash -c 'run_test "$1"' -

passed=0 failed=0 skipped=0 code=0
for name in $tests; do
  if grep -q "^--- PASS: $name " "tests/$name"; then
    passed=$((passed + 1))
  elif grep -qE "^--- SKIP: $name |no tests to run" "tests/$name"; then
    skipped=$((skipped + 1))
  else
    failed=$((failed + 1))
    grep "^$name " "$here/known-failures.txt" && continue
    echo "$name  NEW FAILURE"
    tail -n 8 "tests/$name" | cut -c1-200
    code=1
  fi
done
grep -hE '"level":"(error|fatal)"' n?.log | head -n 5
echo "$suite: $passed passed, $failed failed, $skipped skipped"
[ $((passed + failed)) -gt 0 ] || exit 2
exit $code

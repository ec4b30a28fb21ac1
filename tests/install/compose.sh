# The compose file as a user starts it: three containers, five calls through a floating address, and the end of the container
# that holds it. $1: a folder with a copy of deploy/compose. Run it in a network namespace of its own: podman turns on
# forwarding and adds firewall rules.

cd "$1"
ip link set lo up
# crun refuses a machine with both versions of cgroups, and podman's default limits may exceed ours.
cat > containers.conf << END
[containers]
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
[engine]
runtime = "runc"
END
export CONTAINERS_CONF="$PWD/containers.conf"
compose() { python3 -m podman_compose --project-name banyan-try "$@"; }
banyan() { node=$1; shift; podman exec "banyan-try_node-${node}_1" banyan "$@"; }
trap 'compose down --volumes --timeout 1 > /dev/null 2>&1' EXIT

openssl rand -hex 32 > cluster.key
chmod 600 cluster.key
compose up --detach > /dev/null
tries=60
until banyan 1 node status 2> /dev/null | grep --quiet 'all voters answer'; do
    tries=$((tries - 1)); [ $tries -gt 0 ]; sleep 1
done
podman cp resources.toml banyan-try_node-1_1:/data/
banyan 1 apply -f /data/resources.toml

podman run --rm --network banyan-try_sip --ip 198.51.100.31 "$(podman inspect --format '{{.Image}}' banyan-try_node-1_1)" \
    load --target 198.51.100.21:5060 --listen 198.51.100.31:5080 --calls 5 --rate 5 --hold 10 --from +31201234567 --to +31201234567 > load &
tries=100
until [ "$(banyan 1 calls -o json | grep --count '"state": *"answered"')" = 5 ]; do
    tries=$((tries - 1)); [ $tries -gt 0 ]; sleep 0.2
done
holder=$(banyan 1 get homes floating-1 -o json | sed -n 's/.*"holder": *\([0-9]\).*/\1/p')
podman kill --signal KILL "banyan-try_node-${holder}_1" > /dev/null
wait $!
grep '^completed  *5$' load
[ "$(banyan $((holder % 3 + 1)) get cdrs -o csv | grep --count ',200,')" = 5 ]
echo "five calls outlived the container that carried them, with a record each"

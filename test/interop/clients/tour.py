"""The tour through Python's client. It reads KUBECONFIG, and prints what it observes."""
import sys

from kubernetes import client, config, dynamic, stream, watch
from kubernetes.client.rest import ApiException

NAMESPACE = "python"
WAIT_SECONDS = 120


def say(what, value):
    print(f"{what}: {value!r}")


def failure_of(request):
    try:
        request()
        return None
    except ApiException as error:
        return error.status


def names(objects):
    return [f"{each.metadata.namespace}/{each.metadata.name}" for each in objects.items]


def objects(core):
    body = {"metadata": {"name": "a", "labels": {"tour": NAMESPACE}}, "data": {"text": "one"}}
    created = core.create_namespaced_config_map(NAMESPACE, body)
    selector = f"tour={NAMESPACE}"
    say("list with an empty namespace", names(core.list_namespaced_config_map("", label_selector=selector)))
    say("get with an empty namespace", failure_of(lambda: core.read_namespaced_config_map("a", "")))
    say("delete with an empty namespace", failure_of(lambda: core.delete_collection_namespaced_config_map("", label_selector=selector)))
    say("status with an empty name", failure_of(lambda: core.read_namespaced_pod_status("", "default")))
    say("merge patch", core.patch_namespaced_config_map("a", NAMESPACE, {"data": {"text": "two"}}).data)
    say("JSON patch", core.patch_namespaced_config_map("a", NAMESPACE, [{"op": "remove", "path": "/data"}]).data)
    say("delete", core.delete_namespaced_config_map("a", NAMESPACE, orphan_dependents=False).status)
    watcher = watch.Watch()
    since = created.metadata.resource_version
    options = {"label_selector": selector, "resource_version": since, "timeout_seconds": WAIT_SECONDS}
    for event in watcher.stream(core.list_namespaced_config_map, "", **options):
        say("watch", (event["type"], event["object"].data))
        if event["type"] == "DELETED":
            watcher.stop()


def custom_resources(api_client):
    piers = dynamic.DynamicClient(api_client, cache_file="discovery.json").resources.get(kind="Pier")
    piers.create(body={"apiVersion": "example.com/v1", "kind": "Pier", "metadata": {"name": NAMESPACE}, "spec": {"berths": 2}})
    custom = client.CustomObjectsApi(api_client)
    say("cluster-scoped, with an empty namespace", custom.get_namespaced_custom_object("example.com", "v1", "", "piers", NAMESPACE)["spec"])
    say("cluster-scoped, in a namespace", failure_of(lambda: custom.get_namespaced_custom_object("example.com", "v1", "default", "piers", NAMESPACE)))


def streams(core, port):
    say("log", core.read_namespaced_pod_log("tour", "default", follow=False, tail_lines=1))
    command = ["sh", "-c", "read word; echo got $word; echo warning >&2; exit 3"]
    options = {"command": command, "stdin": True, "stdout": True, "stderr": True, "_preload_content": False}
    session = stream.stream(core.connect_get_namespaced_pod_exec, "tour", "default", **options)
    session.write_stdin("word\n")
    session.run_forever(WAIT_SECONDS)
    say("exec", (session.read_stdout(), session.read_stderr(), session.returncode))
    only_output = {"command": ["sh", "-c", "echo shown; echo hidden >&2"], "stdout": True}
    say("exec without stderr", stream.stream(core.connect_get_namespaced_pod_exec, "tour", "default", **only_output))
    forward = stream.portforward(core.connect_get_namespaced_pod_portforward, "tour", "default", ports=str(port))
    connection = forward.socket(port)
    connection.sendall(b"ping\n")
    say("port-forward", connection.recv(100))
    connection.close()


config.load_kube_config()
say("major version", client.VersionApi().get_code().major)
objects(client.CoreV1Api())
custom_resources(client.ApiClient())
streams(client.CoreV1Api(), int(sys.argv[1]))

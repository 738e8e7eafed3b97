"""Provides what a cloud would: volumes, load balancers and their DNS records in example.com.

A volume is a tmpfs that can grow. The label stranded/VOLUME on the host makes it unreachable.
"""
import json, os, queue, ssl, subprocess, threading, time, urllib.request
home, host = "/run/kubernetes", "10.244.0.1"
tls, token = ssl.create_default_context(cafile=home + "/api.crt"), open(home + "/tokens").read().split(",")[0]
events, services = queue.Queue(), {}

def api(path, method="GET", body=None):
    headers = {"Authorization": "Bearer " + token, "Content-Type": "application/" + ("merge-patch+json" if method == "PATCH" else "json")}
    url = f"https://{host}:6443/api/v1/{path}"
    return urllib.request.urlopen(urllib.request.Request(url, body and json.dumps(body).encode(), headers, method=method), context=tls)

def watch(path, handle):
    for _ in range(100):
        try:
            for line in api(path + "?watch=1&resourceVersion=0&timeoutSeconds=86400"):
                events.put((handle, json.loads(line)))
        except Exception as error:
            print(path, error)
        time.sleep(1)

def publish():
    with open(home + "/hosts.new", "w") as file:
        for s in services.values():
            if public := s["metadata"].get("annotations", {}).get("external-dns.alpha.kubernetes.io/hostname"):
                print(s["status"]["loadBalancer"].get("ingress", [{"ip": host}])[0]["ip"], public, file=file)
    os.rename(home + "/hosts.new", home + "/hosts")

def service(s, space, name, gone):
    services[space, name] = s
    if gone:
        del services[space, name]
    elif s["spec"]["type"] == "LoadBalancer" and not s["status"]["loadBalancer"]:
        address = s["spec"]["clusterIP"].replace("10.96.", "10.97.", 1)
        api(f"namespaces/{space}/services/{name}/status", "PATCH", {"status": {"loadBalancer": {"ingress": [{"ip": address}]}}})
    publish()

def claim(c, space, name, gone):
    volume, size = c["spec"].get("volumeName", "pv-" + c["metadata"]["uid"]), c["spec"]["resources"]["requests"]
    path, option = f"{home}/volumes/{volume}", "size=" + size["storage"].rstrip("i")
    if gone or c["spec"].get("storageClassName") != "standard":
        return
    if not os.path.exists(path):
        os.mkdir(path)
        subprocess.check_call(["mount", "-t", "tmpfs", "-o", "mode=755," + option, volume, path])
        os.makedirs(path + "/root/lost+found", 0o700)  # a subdirectory, because pawl takes a whole tmpfs for scratch space
        reachable = {"matchExpressions": [{"key": "stranded/" + volume, "operator": "DoesNotExist"}]}
        api("persistentvolumes", "POST", {"metadata": {"name": volume}, "spec": {
            "capacity": size, "accessModes": c["spec"]["accessModes"], "storageClassName": "standard", "local": {"path": path + "/root"},
            "claimRef": {"namespace": space, "name": name, "uid": c["metadata"]["uid"]},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [reachable]}}}})
    elif c["status"].get("capacity", size) != size:
        subprocess.check_call(["mount", "-o", "remount," + option, path])
        api("persistentvolumes/" + volume, "PATCH", {"spec": {"capacity": size}})
        api(f"namespaces/{space}/persistentvolumeclaims/{name}/status", "PATCH", {"status": {"capacity": size}})

for pair in ("services", service), ("persistentvolumeclaims", claim):
    threading.Thread(target=watch, args=pair, daemon=True).start()
for handle, event in iter(events.get, None):
    try:
        meta = event["object"]["metadata"]
        handle(event["object"], meta["namespace"], meta["name"], event["type"] == "DELETED")
    except Exception as error:
        print(handle.__name__, repr(error))

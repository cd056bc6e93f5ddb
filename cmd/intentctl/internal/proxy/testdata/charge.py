"""Charges an order through intentctl proxy. Run it again after any error: the customer pays once."""
import os

import requests

proxy = requests.Session()
proxy.headers["Authorization"] = "Bearer " + os.environ["PROXY_TOKEN"]


def charge(order, amount):
    return proxy.post(
        os.environ["PROXY"] + "/payments/charges",
        json={"amount": amount},
        headers={"Intentlog-Action": order + "/charge"},
    )


for _ in range(2):
    response = charge("order-2", 5)
    print(response.status_code, response.headers["Intentlog-Outcome"], response.json()["id"])
print(charge("order-2", 6).status_code)  # another request under the same name

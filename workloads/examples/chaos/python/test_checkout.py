"""Tests checkout.py under chosen faults, with the fixture of the plugin pytest-pawl."""

from checkout import place_order
from confluent_kafka import Producer
from pytest_pawl import Pawl


def test_rejected_order_is_not_confirmed(pawl: Pawl) -> None:
    pawl.create_topic("orders")
    producer = Producer({"bootstrap.servers": pawl.brokers, "retries": 2})

    fault = pawl.fault("error", api="Produce", topic="orders", error="NOT_ENOUGH_REPLICAS")
    assert not place_order(producer, "first"), "confirmed an order that was not written"
    assert pawl.hits(fault) > 0

    pawl.heal()
    assert place_order(producer, "second")


def test_orders_survive_a_failover(pawl: Pawl) -> None:
    pawl.create_topic("orders")
    producer = Producer({"bootstrap.servers": pawl.brokers})
    assert place_order(producer, "first")

    pawl.fault("kill", leader="orders/0")
    assert place_order(producer, "second")

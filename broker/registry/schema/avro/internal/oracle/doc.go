// Package oracle compares package avro with Apache Avro's Java library on generated pairs of schemas.
// Its test has the build tag interop, and needs a JDK and Maven.
package oracle

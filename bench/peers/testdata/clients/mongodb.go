package main

import (
	"context"
	"fmt"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	mongooptions "go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/writeconcern"
)

// mongoDB is one client with the default pool and the write concern j:true.
type mongoDB struct{ records *mongo.Collection }

func openMongoDB(url string) (mongoDB, error) {
	c, err := mongo.Connect(mongooptions.Client().ApplyURI(url).SetWriteConcern(writeconcern.Journaled()))
	if err != nil {
		return mongoDB{}, err
	}
	return mongoDB{c.Database("ycsb").Collection(table)}, nil
}

func member(name string, v any) bson.D { return bson.D{{Key: name, Value: v}} }

func (m mongoDB) load(ctx context.Context, records []record) error {
	_, err := m.records.InsertMany(ctx, records)
	return err
}

func (m mongoDB) count(ctx context.Context) (int64, error) {
	return m.records.CountDocuments(ctx, bson.D{}, mongooptions.Count().SetHint("_id_"))
}

func (m mongoDB) insert(ctx context.Context, r record) error {
	_, err := m.records.InsertOne(ctx, r)
	return err
}

func (m mongoDB) read(ctx context.Context, key string) (r record, err error) {
	err = m.records.FindOne(ctx, member("_id", key)).Decode(&r)
	return r, err
}

func (m mongoDB) update(ctx context.Context, key, field, text string) error {
	result, err := m.records.UpdateByID(ctx, key, member("$set", member(field, text)))
	if err == nil && result.MatchedCount != 1 {
		return fmt.Errorf("the update found no record %s", key)
	}
	return err
}

func (m mongoDB) scan(ctx context.Context, from string, limit int) (found []record, err error) {
	cursor, err := m.records.Find(ctx, member("_id", member("$gte", from)), mongooptions.Find().SetSort(member("_id", 1)).SetLimit(int64(limit)))
	if err != nil {
		return nil, err
	}
	err = cursor.All(ctx, &found)
	return found, err
}
